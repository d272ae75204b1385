/** The job threads of this process that are exporting their last spans before they end. */

/** How long a thread or a closing member waits for its exporter. A daemon that is stopped has 5 s to exit. */
export const flushMsMax = 4_000

/** None rejects, and each settles within `flushMsMax`. */
export const threadFlushes: Set<Promise<void>> = new Set()
