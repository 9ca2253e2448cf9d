// Package keys has the secret of the mesh and what follows from it: tokens, certificates, and how
// machines join.
//
// Every node of a mesh knows one secret. The key of gossip, the certificate authority, the key of
// the workspaces' secrets and the first token of people are derived from it. It lies in the data
// directory, so that a node can be moved or started by another user. A node on loopback takes the
// secret that all nodes of its user share. Beyond loopback, the node that creates the mesh makes
// the secret, and the others get it by a join token.
//
// Joining: a machine connects with TLS to the gossip port, because people only know that address.
// It recognises the mesh by the fingerprint in its token. The use of the token is committed before
// the secret is sent. The token counts machines by the hash of a secret that each machine writes
// down before it asks. So a machine whose answer is lost can ask again, and no other machine can
// ask in its place.
//
// Replacing the secret: the node that is asked tells all others to learn the next secret, then to
// use it, then to refuse the last one. Nodes in neighbouring steps understand each other, so the
// mesh works on, also if the asked node dies. A node that is away would be locked out, so all have
// to be there.
//
//   - Connections that the old secret has proved are closed three seconds after the last step. Raft and the agents open new ones.
//   - Clients ask for the certificate of the authority that their token names, as a protocol of TLS, so older tokens still work.
//   - What was encrypted with a past secret stays as it is, and past secrets open it.
//   - The first token of people, tokens of "coflux-node admin-token" and join tokens end with the secret from which they follow.
package keys
