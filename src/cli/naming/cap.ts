/**
 * `cardumen cap`: shows, restricts and revokes capabilities.
 *
 * `show` and `restrict` ask no server, and need no system for a capability that is given as text. `revoke` asks the server.
 */
import { InvalidArgumentError } from 'commander'
import { usageError } from '../../admin/errors.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import type { System } from '../../system/system.ts'
import { expiryArgument, restrictionOf, revokeChild, revokeEach, revokeRow } from '../../admin/capability-changes.ts'
import { type CapabilityFacts, factsOf } from '../../admin/capability-facts.ts'
import { argument, type CommandDefinition, defineCommand, option } from '../shell/command.ts'
import { joinExisting } from '../shell/joined.ts'
import { checkedPath, isPath } from '../../admin/path-text.ts'
import { isSystemRoot, rootNotes } from './revoked-root.ts'
import { capabilitiesOf, firstOf, heldCapabilities, isSecret, targetArgument, targetHelp } from '../shell/target.ts'
import { note, print, printUnredacted, styled } from '../shell/terminal.ts'

const capShowCommand = defineCommand({
  name: 'show',
  summary: 'show what a capability names and grants',
  description:
    'Shows port, object, rights, operations, expiry, holder and branch of each capability of TARGET.\nThese are read from the capability itself. Only its server knows whether it is genuine ("cardumen info").',
  inputs: [
    targetArgument,
    option('--text', 'print the secret text instead: anyone who reads it can use the capability'),
    option('--json', 'print JSON, without the secret'),
  ],
  notes: [targetHelp],
  examples: [
    ['cardumen cap show /services/mail', 'what it grants'],
    ['cardumen cap show env:MAIL', 'the capability in a variable'],
    ['cardumen cap show --text /services/mail > mail.cap', 'save it, to pass it on'],
  ],
  async run(options, given: string) {
    const capabilities = await heldCapabilities(options, given)
    if (options.text === true) for (const each of capabilities) printUnredacted(Capability.toText(each))
    else if (options.json === true) print(JSON.stringify(capabilities.map(factsOf)))
    else print(capabilities.map((each) => factsText(factsOf(each))).join('\n\n'))
  },
})

const capRestrictCommand = defineCommand({
  name: 'restrict',
  summary: 'make a capability that allows less',
  description:
    'Prints the text of a capability for the same object that allows less. The original capability does not change.\nThe text is secret: anyone who reads it can do what it grants.',
  inputs: [
    targetArgument,
    option('--rights <rights>', 'allow only these rights, such as read,modify'),
    option('--operations <names>', 'allow only these operations, such as greet,std.info'),
    option('--expires <time>', 'when it expires: 30m, 2h or 7d from now, or a date', expiryArgument),
  ],
  notes: [targetHelp],
  examples: [
    ['cardumen cap restrict /services/mail --rights read', 'read only'],
    ['cardumen cap restrict env:MAIL --operations send --expires 2h', 'one operation, for two hours'],
    ['cardumen cap restrict / --rights read,other | cardumen cap show -', 'the root, as "other" sees it'],
  ],
  async run(options, given: string) {
    const restriction = restrictionOf(options)
    const capability = firstOf(await heldCapabilities(options, given))
    printUnredacted(Capability.toText(capability.restrict(restriction)))
  },
})

/** Revoking CHILD needs no right: only a holder who could have given it away has the wider capability. */
const capRevokeCommand = defineCommand({
  name: 'revoke',
  summary: 'take capabilities back',
  description:
    'The server refuses these capabilities from now on, for every holder. Give one of CHILD, --branch and --all;\n--branch and --all need the right "admin". After --all, a path leads to the one new capability that the server issues.\nFor the root, daemons take the new one by themselves, and the command says what else to restart.',
  inputs: [
    argument('<target>', 'the object, or the capability that CHILD was derived from'),
    argument('[child]', 'revoke this capability, derived from TARGET, and all derived from it'),
    option('--branch <id>', 'revoke this branch ("cap show" and "audit" print it), and all derived from it', branchOf),
    option('--all', 'revoke every capability of the object, including TARGET').conflicts('branch'),
    option('--text', 'with --all: print the new capability, the only one that still opens the object'),
  ],
  notes: [targetHelp],
  examples: [
    ['cardumen cap revoke /services/mail - < given.cap', 'one that you gave away'],
    ['cardumen cap revoke /services/mail --branch 0f3c…', 'one of which you know only the branch'],
    ['cardumen cap revoke /services/mail --all', 'all capabilities of the object'],
  ],
  async run(options, target: string, child?: string) {
    if ([options.all, options.branch, child].filter((way) => way !== undefined).length !== 1)
      throw usageError('Choose what to revoke. Give one of: a capability, --branch, --all.')
    if (options.all === true && options.text !== true && isSecret(target))
      throw usageError('You would lose access to the object. Add --text to print the new capability, and keep it.')
    // A capability of the root may be derived from any person's, or from the whole one.
    await using system = await joinExisting(target === '/' ? { ...options, everyone: true } : options)
    if (options.all === true) await revokeAll(system, target, options.text === true)
    else {
      const capabilities = await capabilitiesOf(system, target)
      if (child !== undefined) await revokeChild(system, capabilities, firstOf(await capabilitiesOf(system, child)))
      else for (const each of capabilities) await system.standard(each).revoke({ branch: options.branch })
      note('It is refused from now on, together with all capabilities derived from it.')
    }
  },
})

/** Each server issues one new capability for its object; if that is not kept, access is lost. */
async function revokeAll(system: System, target: string, printsText: boolean): Promise<void> {
  const hasRow = isPath(target) && checkedPath(target) !== '/'
  // Without a daemon, this makes the command serve the directory itself.
  if (isPath(target) && !hasRow) await system.directory.sequence()
  const fresh = hasRow
    ? await revokeRow(system, system.directory, checkedPath(target))
    : await revokeEach(system, await capabilitiesOf(system, target))
  note(`All are refused from now on${hasRow ? ', except a new one, which the name now leads to' : ''}.`)
  if (isSystemRoot(system, fresh)) for (const text of rootNotes(system)) note(text)
  if (printsText) for (const each of fresh) printUnredacted(Capability.toText(each))
}

function branchOf(text: string): string {
  if (/^[0-9a-f]{32}$/.test(text)) return text
  throw new InvalidArgumentError('It must have 32 hexadecimal digits.')
}

export const capCommand: CommandDefinition = {
  name: 'cap',
  summary: 'show, restrict and revoke capabilities',
  description: 'A capability refers to an object and gives access to it: anyone who holds it can do what it grants.',
  examples: [
    ['cardumen cap show /services/mail', 'what it refers to and grants'],
    ['cardumen cap restrict /services/mail --rights read', 'make one that grants less'],
    ['cardumen cap revoke /services/mail --all', 'revoke all of them'],
  ],
  parts: [capShowCommand, capRestrictCommand, capRevokeCommand],
}

function factsText(facts: CapabilityFacts, nowMs = Date.now()): string {
  const { operations, expiresAt, holders } = facts
  const isOver = expiresAt !== undefined && Date.parse(expiresAt) <= nowMs
  const lines: readonly (readonly [title: string, text: string])[] = [
    ['port', facts.port],
    ['object', `${facts.object}, generation ${facts.generation}`],
    ['rights', facts.rights],
    ['operations', operations === undefined ? 'all' : operations.join(' ') || 'none'],
    ['expires', expiresAt === undefined ? 'never' : `${expiresAt}${isOver ? styled('red', ' (expired)') : ''}`],
    ['holder', holders === undefined ? 'anyone who has it' : `only the member with key ${holders.join(' and ')}`],
    ['branch', facts.branch],
  ]
  return lines.map(([title, text]) => `${styled('bold', title.padEnd(11))} ${text}`).join('\n')
}
