package simulation

// regressionSeeds are the seeds of histories that once failed; they always run first. Add any seed
// that fails. The history for a seed changes with the simulator, so each bug also needs a directed
// test.
var regressionSeeds = []uint64{7, 21, 98, 195, 951, 1531, 1620, 1860, 2700, 3122, 3440, 6740,
	24326, 1000000706, 1000001834, 1000002716, 1000003403, 1000019913, 1000027986, 1000028249, 1000033119,
	1000033918}

// violation is the panic value that aborts a history when a check fails.
type violation struct{ error }
