// Package maintenance runs three background jobs that maintain the blobs of a mesh.
//
// Repair: every node creates the missing copies of the blobs that it holds, and scrubs all its
// blobs once a day. It waits for a minute after the set of live nodes has changed, because a
// restarting node is back by then. It does not wait while a node is being removed.
//
// Garbage collection: every ten minutes, and promptly after runs or values were removed, the leader
// instructs the nodes to remove the blobs that no row, archived run or log line references, and
// that no writer has claimed (../../../RULES.md 14). While the claims of a node are unknown, it
// removes only blobs whose leases have expired (../../../RULES.md 11). A node first waits until it
// has applied everything that the leader had applied. An offline member does not stop this
// (../../../RULES.md 16), but nothing is removed from the buckets while its log lines are unknown.
//
// Bucket sync: the leader copies every blob that the state or a log references to the buckets
// (--blob-store and --blob-archive), under the cluster ID, so that several meshes can share a
// bucket. Values are first written to a majority of the nodes and leased there for two hours, so no
// writer waits for S3. Once a blob is in a store, the nodes drop copies that were neither written
// nor read recently. See bucketSync for why this is safe.
package maintenance
