/** How a real process joins again after it has lost its lease, and how it reports a member that has ended for good. */
import process from 'node:process'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Member } from '../../../kernel/member.ts'
import { outsideRequests } from '../../../os/async-scope.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { Signal } from '../../../base/signal.ts'
import { isOfReplacedKey } from '../../naming/directory/client.ts'
import type { Rejoining } from '../../../system/system-environment.ts'
import type { MemberLog } from './logger.ts'
import { hasState } from './state-folder.ts'

export interface RejoiningOptions {
  readonly log: MemberLog
  readonly choice: boolean | undefined
  readonly systemId: Engine['systemId']
  /** The root directory that the process holds. */
  root(): Capability | undefined
  /** Set if the engine is found through this folder. Opening it again must not create a new system there. */
  readonly stateFolder: string | undefined
  /** True if a refused login can pass, as when a password is changed. An expelled host is refused for good. */
  readonly outlastsRefusals: boolean
  /** @param hasJoined - until then the engine must not warn: each try has a new one, and its failure is told anyway. */
  open(signal: Signal, hasJoined: () => boolean): Promise<Engine>
  enter(engine: Engine): Promise<Member>
}

/** Whether the exit code was set here, and not by the program. */
let hasSetExitCode = false

export function rejoiningOf(options: RejoiningOptions): Rejoining {
  // A program that has joined again by itself has dealt with the end of its earlier member.
  if (hasSetExitCode && process.exitCode === 1) process.exitCode = undefined
  hasSetExitCode = false
  return {
    choice: options.choice,
    join: (signal) =>
      outsideRequests(() => joinAgain(options, signal)).catch((cause: unknown) => {
        if (!options.outlastsRefusals || !isCardumenError(cause, 'engine-refused')) throw cause
        throw new CardumenError('engine-failed', cause.message, { cause, hint: cause.hint })
      }),
    tell: options.log.warn,
    onLost(text, isWatched) {
      // Not a warning, since those can be switched off, and this may be the only explanation of the exit code.
      options.log.error(text)
      if (isWatched) return
      hasSetExitCode ||= process.exitCode === undefined
      process.exitCode ??= 1
    },
  }
}

async function joinAgain(options: RejoiningOptions, signal: Signal): Promise<Member> {
  const { stateFolder } = options
  if (stateFolder !== undefined && !hasState(stateFolder))
    throw new CardumenError('state-damaged', `The state in ${stateFolder} was removed.`)
  let member: Member | undefined
  const engine = await options.open(signal, () => member !== undefined)
  // A remote engine can be silent for seconds; closing it fails whatever waits for it.
  const onAbort = (): void => void engine.close().catch(() => undefined)
  if (engine.isRemote === true) signal.addEventListener('abort', onAbort)
  try {
    if (engine.systemId !== options.systemId)
      throw new CardumenError('state-damaged', 'Its system was removed, and the engine now holds another one.')
    if (await isOfReplacedKey(engine, options.root()))
      throw new CardumenError('capability-refused', '"cardumen rekey" has replaced its keys: start this program again.')
    member = await options.enter(engine)
    return member
  } catch (error) {
    await engine.close()
    throw error
  } finally {
    signal.removeEventListener('abort', onAbort)
  }
}
