package pipes

// IoctlUnread returns the number of bytes in a pipe. It is FIONREAD in <sys/filio.h>.
const IoctlUnread = 0x4004667f
