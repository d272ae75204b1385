/** Shuts a process down gracefully when its platform asks, within the time that the platform gives. */
import process from 'node:process'
import { invalidOption } from '../../../base/cardumen-error.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import { StopRequests } from '../../../os/stop-requests.ts'
import type { System } from '../../../system/system.ts'
import { drainMs } from './system-choice.ts'

/** 128 plus the number of SIGINT. The file tracer of Next.js crashes if a chunk with `fs.constants` also imports `os.constants`. */
const interruptedCode = 130

/**
 * On SIGTERM or Ctrl-C, claims no more runs, lets running steps finish, closes the system and exits. Only a second
 * Ctrl-C, at least half a second later, cuts that short.
 * Set `CARDUMEN_GRACE_MS` to the time that the platform gives. If the system ends by itself and does not join again,
 * the process exits with 1.
 * @param server - is closed first, and its requests get up to half of the time.
 * @throws CardumenError `option-invalid`.
 */
export function exitOnSignal(system: System, server?: { close(onClosed: () => void): unknown }): void {
  if (server !== undefined && typeof server?.close !== 'function')
    throw invalidOption(
      'The second argument of exitOnSignal',
      `of type ${typeof server}`,
      'a server, with close(callback)',
    )
  const timeoutMs = drainMs()
  const requests = new StopRequests()
  const stop = async (signal: NodeJS.Signals): Promise<void> => {
    const request = requests.count(signal)
    if (request === 'second') process.exit(interruptedCode)
    if (request === 'copy') return
    system.internals.work.pauseClaims()
    system.memberships.rejoined.add(() => system.internals.work.pauseClaims())
    const { clock } = system
    const endMs = clock.now() + timeoutMs
    if (server !== undefined)
      await settlesWithin(clock, timeoutMs / 2, new Promise<void>((resolve) => server.close(resolve)))
    await system.close({ timeoutMs: Math.max(0, endMs - clock.now()) })
    process.exit()
  }
  for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => void stop(signal))
  void system.memberships.ended.then((how) => {
    if (how !== 'left') process.exit(1)
  })
}
