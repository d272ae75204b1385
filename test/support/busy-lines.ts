/** A test that sends one request at a time never finds the lines' lock busy, and would miss what a loaded system does. */
import { mock } from 'node:test'
import { Contention } from '../../src/engines/postgres/runs/contention.ts'

/** Makes all PostgreSQL engines of this process count the lock as busy for some of their requests. */
export function makeLinesBusyAtTimes(): void {
  let answers = 0
  mock.getter(Contention.prototype, 'isBusy', () => answers++ % 5 < 3)
}
