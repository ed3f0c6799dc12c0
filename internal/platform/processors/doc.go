// Package processors lets a small machine run more goroutines at a time than it has cores.
//
// Go interrupts a running goroutine after 10 ms, and looks at the network only that often while all its processors are busy. On two
// cores, one large request and the garbage collector therefore delay every other request by 20 ms. With spare processors, the kernel
// divides the cores, and it prefers a thread that has just woken up. Spare processors also cause more switches between threads, so
// a process has them only while it needs them.
//
// The setting applies to the whole process.
package processors
