/** The safeguards of the design. The model asks for each by its name, so that a test can plant a bug by removing one. */

/** They are in `src/engines/postgres/runs/` and `keys/write-queue.ts`. */
export type Safeguard =
  // Runs and versions.
  | 'row lock'
  | 'write of a ready run is ordered'
  | 'version after the snapshot'
  | 'skipped versions'
  // Lanes.
  | 'start shares the lines'
  | 'start checks the lane'
  | 'upgrade without waiting'
  // Surveys.
  | 'ordered request changes the stamp'
  | 'stamp is read under the lock'
  | 'survey of an older run'
  | 'client learns that it is idle'
  // Wake-ups.
  | 'start looks at idle offers'
  | 'idle offer looks for runs'
  | 'idle offer shares the lines'
  | 'busy worker wakes another'
  | 'worker registers under the lines'
  | 'claim after registering'
  | 'waiter locks the run'
  | 'waiter locks the lines'
  | 'awaited commit is recorded'
  | 'log lock'
  | 'own start is remembered'
  | 'retry after skipping'
  // Lost answers.
  | 'fence waits'
  | 'fence ends the calm'
  | 'fence renews the waits'
  // Durability and failovers.
  | 'async is recorded'
  | 'writer flushes'
  | 'reader flushes'
  | 'ticket after the write'
  | 'ticket lock'
  | 'transaction check'
  | 'transaction check before the gap'
  | 'no ticket beside a new gap'
  | 'last record in the gap'
  | 'refused writer flushes'
  // Endings.
  | 'ending is ordered'
  | 'cursor from the endings'
