package values

const MaxFileName = maxFileName
