/** Audits the commands of `cardumen work` that change something: one entry each, however much they change. */
import type { Command } from 'commander'
import { actsByAction, subjectText } from '../../admin/audited-actions.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { hiddenMark } from '../../base/hidden-fields.ts'
import type { Recorded } from '../../kernel/standard/audit.ts'
import type { System } from '../../services/system.ts'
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
  const what = actsByAction.get(`${command.name()} ${action}`) ?? actsByAction.get(action)
  if (options.command !== 'work' || what === undefined || 'dryRun' in options || 'show' in options)
    return await run(options)
  const details = flags.filter(([name, value]) => !unrecordedFlag.test(name) && (name !== action || value !== true))
  // With --reveal, the text that is looked for may be a hidden value, and viewers read the audit.
  if ('reveal' in options) for (const flag of details) if (['search', 'error'].includes(flag[0])) flag[1] = hiddenMark
  const operands = command.processedArgs.filter((_, at) => command.registeredArguments[at]?.name() !== 'value')
  const name = subjectText(operands, Object.fromEntries(details))
  let entry: Recorded | undefined
  const onJoined = async ({ internals: { member } }: System): Promise<void> => {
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
    if (!isDeclined) throw error
    note(error.message)
    return error.exitCode
  }
  if (code !== exitCode.ok) await fail(`exit-${code}`).catch(warnOfAudit)
  // A purge does not join, since the engine may have no room until it is done.
  else if (entry === undefined)
    await joinExisting({ ...options, onJoined }).then((system) => system.close(), warnOfAudit)
  return code
}

function warnOfAudit(error: unknown): void {
  if (!isCardumenError(error)) throw error
  note(`The audit may not show how this command ended: ${error.message}`)
}
