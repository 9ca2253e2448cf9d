package pyexec

// ioctlUnread returns the number of bytes in a pipe. It is FIONREAD in <sys/filio.h>.
const ioctlUnread = 0x4004667f
