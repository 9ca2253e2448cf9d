// Package keys manages the mesh secret and everything derived from it: tokens, certificates, and
// the protocol for joining the mesh.
//
// All nodes of a mesh share one secret. The gossip key, the certificate authority, the key for
// workspace secrets and the first user token are derived from it. It is stored in the data
// directory, so that a node can be moved or started by another user. A node on loopback uses the
// secret that all of its user's nodes share. Otherwise, the node that creates the mesh generates
// the secret, and the other nodes obtain it with a join token.
//
// Joining: a machine connects to the gossip port over TLS, because that is the only address that
// users know. It authenticates the mesh by the fingerprint in its token. The use of the token is
// committed before the secret is sent. Machines are counted by the hash of a secret that each
// machine persists before sending its request. A machine whose response is lost can therefore
// retry, and no other machine can take its place.
//
// Rotating the secret: the node that receives the request instructs all other nodes to install the
// next secret, then to use it, then to refuse the previous one. Nodes that are one step apart can
// still communicate, so the mesh keeps working even if the coordinating node dies. A node that is
// offline would be locked out, so all nodes must be online.
//
//   - Connections authenticated with the old secret are closed three seconds after the last step.
//     Raft and the agents open new ones.
//   - Clients request the certificate of the CA that their token names, as a TLS application
//     protocol, so older tokens still work.
//   - Data encrypted with a previous secret is not re-encrypted; that secret still decrypts it.
//   - The first user token, tokens from "coflux-node admin-token" and join tokens expire with the
//     secret that they are derived from.
package keys
