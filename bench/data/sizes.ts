/** The sizes of the ring and the queue: the same in both threads, which lay them over the same memory. */
export const RING_BYTES = 131_072
export const QUEUE_CAPACITY = 4_096
