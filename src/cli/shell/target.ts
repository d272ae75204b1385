/**
 * Resolves arguments that refer to objects: a path of the directory, the name of a service, or the text of a capability.
 * That text may also be in an environment variable (`env:NAME`) or come from stdin (`-`).
 *
 * Texts on the command line are visible to every user who can list the processes of this machine; the other two ways are
 * safe. Error messages never repeat an argument that may be secret.
 */
import process from 'node:process'
import { usageError } from '../../admin/errors.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { isName } from '../../base/name.ts'
import type { System } from '../../system/system.ts'
import { capabilitiesAt } from '../../admin/capability-facts.ts'
import { checkedPath, isPath } from '../../admin/path-text.ts'
import { type StandardOptions, argument } from './command.ts'
import { meantRowPath } from './typed-paths.ts'
import { readText } from '../../admin/text-file.ts'
import { joinExisting } from './joined.ts'

/** Limit for stdin, which only has to contain a few texts. */
const inputBytesMax = 64 * 1_024

/**
 * For `system.open` and `system.standard`, which resolve paths and names themselves, and can switch to another replica.
 * @throws CardumenError `capability-invalid`, `option-invalid`.
 */
export async function clientTargetOf(system: System, text: string): Promise<string | Capability> {
  if (isPath(text)) return checkedPath(text) === '/' ? system.directory.capability : await meantRowPath(system, text)
  if (!isSecret(text)) return checkedName(text)
  const [capability, ...others] = await secretsOf(text)
  if (capability === undefined || others.length > 0) throw usageError('Give exactly one capability.')
  return capability
}

/** Returns all capabilities: for a path, those of its row; for a name, one per server; for stdin, one per line. */
export async function capabilitiesOf(system: System, text: string): Promise<readonly Capability[]> {
  if (isPath(text)) return await capabilitiesAt(system.directory, await meantRowPath(system, text))
  if (isSecret(text)) return await secretsOf(text)
  const name = checkedName(text)
  const servers = system.internals.member.servers(name)
  if (servers.length > 0) return servers.map((server) => server.capability)
  throw new CardumenError('name-unknown', `No server is running under the name "${name}".`)
}

/**
 * Returns all capabilities, for a command that does nothing else with the system. It joins a system only for a path or a
 * name, since the text of a capability is enough by itself.
 */
export async function heldCapabilities(options: StandardOptions, text: string): Promise<readonly Capability[]> {
  if (isSecret(text)) return await secretsOf(text)
  await using system = await joinExisting(options)
  return await capabilitiesOf(system, text)
}

export function firstOf([first]: readonly Capability[]): Capability {
  if (first !== undefined) return first
  throw new CardumenError('name-unknown', 'There is no capability under this name.')
}

/** Whether the argument gives a capability itself, in one of the three ways. */
export function isSecret(text: string): boolean {
  return text === '-' || text.startsWith('env:') || text.trimStart().startsWith('cap:')
}

async function secretsOf(text: string): Promise<readonly Capability[]> {
  if (text === '-') return parsedLines(await readText('-', inputBytesMax), 'stdin')
  if (!text.startsWith('env:')) return [Capability.parse(text)]
  const name = text.slice('env:'.length)
  return parsedLines(process.env[name] ?? '', `the variable ${name}`)
}

function parsedLines(text: string, source: string): readonly Capability[] {
  const lines = text.split(/\s+/).filter((line) => line !== '')
  if (lines.length > 0) return lines.map((line) => Capability.parse(line))
  throw new CardumenError('capability-invalid', `There is no capability in ${source}.`)
}

/** The error does not repeat the text, which may be a capability whose beginning is missing. */
function checkedName(text: string): string {
  if (isName(text)) return text
  throw new CardumenError(
    'name-invalid',
    'This is not a path, a service name or a capability: a path begins with "/", a capability with "cap:".',
    { hint: 'See TARGET in the help of the command.' },
  )
}

export const targetArgument = argument('<target>', 'path, name or capability')
export const targetHelp = `
TARGET is a path (/services/mail), the name of a service (member.m1), or a capability:
  cap:…     its text; other users can see it with "ps", so it is safer to use
  env:NAME  the environment variable NAME, or
  -         stdin`
