// Package maintenance keeps the blobs of a mesh healthy by three jobs.
//
// Repair: every node makes the missing copies of the blobs that it holds, and reads all its blobs once a day. It waits for a minute after the live nodes
// have changed, because a node that restarts is back by then. It does not wait while a node is being removed.
//
// Garbage collection: every ten minutes, the leader asks all nodes for blobs whose lease is over. Then it reads the state, and orders the nodes to
// remove the blobs to which no row, archived run or log line refers. The order matters: a blob that is written again after its node was asked has a new
// lease, and a node checks the lease once more before it removes anything. A node also waits until it has seen everything that the leader had. While a
// member is away, nothing is removed, because its log lines are not known.
//
// Bucket sync: the leader copies every blob to which the state or a log refers into the buckets (--blob-store and --blob-archive), below the id of the
// cluster, so that several meshes can share a bucket. Values are written to a majority of the nodes first and leased there for two hours, so no writer
// waits for S3. From a store, the nodes then drop copies that were neither written nor read lately. Sync says why this is safe.
package maintenance
