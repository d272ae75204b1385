/** Audits the commands that change work or programs: one entry each, however much they change. */
import type { Command } from 'commander'
import { actsByAction, subjectText } from '../../admin/audited-actions.ts'
import { nameOfProcess } from '../../admin/running-programs.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { hiddenMark } from '../../base/hidden-fields.ts'
import type { AuditAct, Recorded } from '../../kernel/standard/audit.ts'
import type { System } from '../../system/system.ts'
import type { StandardOptions } from './command.ts'
import { exitCode } from './exit-code.ts'
import { joinExisting, openExisting } from './joined.ts'
import { Declined } from './question.ts'
import { note } from './terminal.ts'

const unrecordedFlag = /^(home|system|color|yes|redact|reveal)$|password/i

/** The entry is written when the command joins, so a command that is killed half-way is recorded too. */
export async function audited(
  command: Command,
  options: StandardOptions,
  run: (options: StandardOptions) => Promise<number>,
): Promise<number> {
  const flags = Object.entries(command.opts()).filter(([name]) => command.getOptionValueSource(name) === 'cli')
  // --waive-undos only qualifies --purge, but has the name of an action of the console.
  const [action = command.name()] = flags.find(([name]) => actsByAction.has(name) && name !== 'waiveUndos') ?? []
  const what =
    options.command === 'work'
      ? (actsByAction.get(`${command.name()} ${action}`) ?? actsByAction.get(action))
      : actOnPrograms(options.command, command)
  if (what === undefined || 'dryRun' in options || 'show' in options) return await run(options)
  const details = flags.filter(([name, value]) => !unrecordedFlag.test(name) && (name !== action || value !== true))
  // With --reveal, the text that is looked for may be a hidden value, and viewers read the audit.
  if ('reveal' in options) for (const flag of details) if (['search', 'error'].includes(flag[0])) flag[1] = hiddenMark
  const operands = command.processedArgs.filter((_, at) => command.registeredArguments[at]?.name() !== 'value')
  let entry: Recorded | undefined
  const onJoined = async (system: System): Promise<void> => {
    const { member } = system.internals
    const name = subjectText([...operands, await impliedSubject(system, command)], Object.fromEntries(details))
    entry ??= await member.audit.record({ what, who: member.address, name })
  }
  const fail = async (code: string): Promise<void> => {
    if (entry === undefined) return
    await using engine = await openExisting(options)
    await entry.failed(code, engine)
  }
  let code: number
  try {
    code = await run({ ...options, onJoined })
  } catch (error) {
    const isDeclined = error instanceof Declined
    const errorCode = isCardumenError(error) ? error.code : 'internal'
    await fail(isDeclined ? 'declined' : errorCode).catch(warnOfAudit)
    throw error
  }
  // The code of `retry --wait` is that of the program, which was retried all the same.
  if (code !== exitCode.ok && options.command !== 'retry') await fail(`exit-${code}`).catch(warnOfAudit)
  // A purge does not join, since the engine may have no room until it is done.
  else if (entry === undefined)
    await joinExisting({ ...options, onJoined }).then((system) => system.close(), warnOfAudit)
  return code
}

/** @param family - the first word of the command. */
function actOnPrograms(family: string, command: Command): AuditAct | undefined {
  const { undo, member, signal } = command.opts<{ undo?: true; member?: true; signal?: string }>()
  switch (family) {
    case 'kill':
      return !member && (signal === 'SIGTERM' || signal === 'SIGKILL') ? 'cancelled' : 'signalled'
    case 'move':
      return 'moved'
    case 'freeze':
      return undo ? 'thawed' : 'frozen'
    case 'retry':
      return 'retried'
    case 'drain':
      return undo ? 'undrained' : 'drained'
    default:
      return undefined
  }
}

/** What a later reader cannot tell from the operands: whose process id it was, or which host was "this" one. */
async function impliedSubject(system: System, command: Command): Promise<string | undefined> {
  const [operand] = command.args
  if (['pause', 'resume'].includes(command.name())) return 'all work'
  if (command.name() === 'discard') return 'all work discarded=true'
  if (operand !== undefined) return command.name() === 'kill' ? await nameOfProcess(system, operand) : undefined
  return command.name() === 'drain' ? system.members().find(({ id }) => id === system.name)?.host : undefined
}

function warnOfAudit(error: unknown): void {
  if (!isCardumenError(error)) throw error
  note(`The audit may not show how this command ended: ${error.message}`)
}
