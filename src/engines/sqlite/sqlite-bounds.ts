/**
 * All limits and intervals of the embedded engine.
 *
 * Everything that grows is limited by count and by bytes; every wait is limited by time. The measurements behind these
 * values are in `docs/explanation/decisions/0002-embedded-engine.md`. They are not options: a system whose processes used different
 * values would still be correct, but not fair.
 */
const mebibyte = 1_048_576

/** Limits for one synced commit; they bound how long other processes wait for the file. */
export const groupRequestsMax = 1_024
export const groupBytesMax = 8 * mebibyte

/** Limits for the log of changes that watches read. Older changes are removed: a watch from there gets `compacted`. */
export const changesKeptMax = 100_000
export const changeBytesKeptMax = 64 * mebibyte
/** How much of the log is removed at once when it is over its limit. */
export const trimmedChangesMax = 2_048
export const trimmedBytesMax = 8 * mebibyte

/** The time between two rounds of `compaction.ts`. A change leaves the log in the second round after it. */
export const compactionMs = 300_000
/** A round pauses after this long, until the next check of the file. */
export const compactionSliceMs = 100
export const shrunkPagesMax = 128
/** Free pages are returned before the next round if they exceed both this size and this share of the used ones. */
export const freeBytesKeptMin = 16 * mebibyte
export const freeShareKeptMax = 1 / 4
/** An older file without `auto_vacuum` must be rewritten once before it can shrink. That blocks all writers, so it must be small. */
export const rewrittenBytesMax = 16 * mebibyte
/** An erasure replaces a larger file by a copy. Where that is not possible, it rewrites it through a temporary file. */
export const rewrittenInMemoryBytesMax = 64 * mebibyte
/** An erasure waits this long for readers to leave SQLite's log, and then continues in a copy of the state. */
export const erasureWaitMsMax = 2_000

/** How much a watch reads at once. A transaction is never split, so a large one may exceed this. */
export const pulledChangesMax = 256
export const pulledBytesMax = mebibyte
/** Changes of other keys that a watch skips before it yields the main thread. */
export const passedChangesMax = 4_096
/**
 * SQLite compares each change with each range that is searched for. So more watches in one topic than this search for the
 * whole topic, and with too many ranges in all, every key is read.
 */
export const rangesPerTopicMax = 16
export const rangesMax = 48

/** Limit for the leases of a whole system. */
export const leasesMax = 16_384

/** Puts are refused when less space than this is free, so that leases can still be renewed and keys deleted. */
export const freeBytesReserved = 8 * mebibyte
/** Size of a reserve file, which is deleted when other programs have used up all the space. */
export const ballastBytes = 4 * mebibyte
/** On a small disk, both are this fraction of its size. */
export const freeShareReserved = 1 / 32

/** How often an engine checks for changes when nothing else is due and it was not notified. */
export const tickMs = 500
/** The shorter interval while an engine watches a process whose death the operating system does not report. */
export const pollingTickMs = 50
export const tickMsMin = 10
/** How often an engine checks that its file is still the one in the folder. */
export const fileCheckMs = 1_000
/** After a process was itself suspended for longer than this, it does not expire leases for `expiryHoldMs`. */
export const stalledMs = 500
export const expiryHoldMs = 1_000

/** Shortest interval between two notifications of other processes about commits. */
export const ringIntervalMs = 2
/** How long a new run is left to the worker that was called for it. */
export const calledWorkerGraceMs = 50
/** How often a watch polls where the operating system does not report changed files. */
export const watchPollMs = 10

/** How long to wait for the file's write lock. No process holds it for longer, unless it is stopped or the disk hangs. */
export const lockWaitMsMax = 10_000
/**
 * If the lock is held this long without a commit, the state is copied (`rescue.ts`). The shorter time applies if the holder
 * of a lease is seen to be stopped, or half of a lease's time has passed.
 */
export const blockedMsMin = 200
export const blockedMsMax = 3_000
export const blockedCheckMs = 25
/** A copy that was not written to for this long may belong to a process that died or is stopped. */
export const copyIdleMsMax = 500
/** After a switch to a copy, the processes that were blocked have this long to renew their leases. */
export const switchHoldMs = 400
export const openWaitMsDefault = 10_000
/**
 * How long opening the state waits for a pause between other processes' commits. After that, the lock's holder counts
 * as stopped.
 */
export const openingTurnMsMax = 1_000
/** A waiting mark that was not refreshed for this long belongs to a process that died or is stopped. */
export const waitingMarkMsMax = 30

/** From this length on, SQLite's log file is copied to the state file after each commit. */
export const walPagesCopied = 1_000
/**
 * Above `walBytesMax`, a commit waits until the log file has been emptied: for at most `logFileWaitMsMax`, and not again
 * within `emptyingPauseMs`.
 */
export const walBytesMax = 32 * mebibyte
export const logFileWaitMsMax = 50
export const emptyingPauseMs = 1_000
/** A process that is stopped in a read or a checkpoint keeps the log from being emptied. Above this, the state is copied. */
export const pinnedWalBytesMax = 128 * mebibyte

/**
 * The writer thread's niceness. At 0, a main thread that puts at full speed was up to twice as late on 2 cores. Above this
 * value, a death would be noticed too late where programs keep every core busy.
 */
export const writerNiceness = 5
