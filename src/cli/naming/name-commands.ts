/**
 * The commands that change names in the directory: `chmod`, `enter`, `mkdir`, `rm` and `mv`.
 *
 * Each checks its arguments before it joins the system, and prints nothing if it succeeds, except a warning about
 * a new name that could mislead.
 */
import { CardumenError, isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { fileNameOf, markedName, plainFormOf, rowPathOf } from '../../files/storage/inspect.ts'
import type { Row } from '../../core/naming/directory/client.ts'
import { nameOf } from '../../core/naming/directory/interface.ts'
import type { System } from '../../system/system.ts'
import { argument, defineCommand, option, type StandardOptions } from '../shell/command.ts'
import { forceOption, guardOf } from '../shell/forcing.ts'
import { Failures, folderRefused } from '../shell/print-failure.ts'
import { allMatchesOf, fileOf, meantPath, meantRowPath, outermost } from '../shell/typed-paths.ts'
import { joinExisting, joinOrCreate } from '../shell/joined.ts'
import {
  checkedPath,
  folderOf,
  lastName,
  pathsTo,
  pathWithin,
  patternHelp,
  splitTarget,
} from '../../admin/path-text.ts'
import { usageError } from '../../admin/errors.ts'
import { parseMasks, withMasks } from '../../admin/rights-text.ts'
import { capabilitiesOf, targetHelp } from '../shell/target.ts'
import { note } from '../shell/terminal.ts'

const masksOption = option('--masks <masks>', 'rights of each column (default: chosen by the directory server)')
const masksHelp = `
MASKS set the most that the holders of each column get: owner=all,group=read+group,other=
  columns: owner, group, other, fourth; rights: create, read, modify, destroy, admin, the columns
  themselves (to see the rows of a directory under this name), all, or bits such as 0x10000.`

export const chmodCommand = defineCommand({
  name: 'chmod',
  summary: 'set the rights that each column gets for a name',
  description:
    'Sets the masks of a name. Only capabilities given out from now on change; "cap revoke" revokes older ones.',
  inputs: [argument('<masks>', 'such as owner=all,group=read,other='), argument('<path>', 'the name')],
  notes: [masksHelp],
  examples: [
    ['cardumen chmod other= /services/mail', 'hide it from holders of "other"'],
    ['cardumen chmod group=read+group,other=read+other /services', 'let them look into a directory'],
  ],
  async run(options, masks: string, given: string) {
    const wanted = parseMasks(masks)
    checkedPath(given)
    await using system = await joinExisting(options)
    const path = await meantRowPath(system, given)
    const present = await presentRow(system, path)
    const { version: expected } = present
    await system.directory.chmod(path, withMasks(present.masks ?? [], wanted), { expected })
  },
})

/** Includes the version, so that two users who change different columns at once do not undo each other's change. */
async function presentRow(system: System, path: string): Promise<Row> {
  const name = lastName(path).normalize('NFC')
  // The first listed name with this prefix is the name itself, if it exists.
  for await (const row of system.directory.list(folderOf(path), { prefix: name, columns: true })) {
    if (row.name === name) return row
    break
  }
  await system.directory.getMasks(path)
  throw new CardumenError('name-clash', 'The name was entered while this command ran; nothing was changed.')
}

export const enterCommand = defineCommand({
  name: 'enter',
  summary: 'enter a capability under a name',
  description:
    'Enters the capabilities of TARGET under PATH: for a service, those of all its servers; for a path, those of its row.',
  inputs: [
    argument('<path>', 'the new name'),
    argument('[target...]', 'what the name leads to; several are treated as replicas'),
    masksOption,
    option('--replace', 'replace what the name leads to now; its masks stay').conflicts('masks'),
    option('--restore', 'in place of a target: the object, queue or the like whose name this was').conflicts([
      'masks',
      'replace',
    ]),
  ],
  notes: [targetHelp, masksHelp],
  examples: [
    ['cardumen enter /services/mail mail', 'the servers of the name "mail"'],
    ['cardumen enter /services/mail - < mail.cap', 'a capability from a file'],
    ['cardumen enter /services/mail env:MAIL', 'a capability from a variable'],
    ['cardumen enter /here/mail /services/mail', 'a second name for the same object'],
    ['cardumen enter --restore /accounts/ana', 'undo the removal of that name'],
  ],
  async run(options, given: string, targets: readonly string[]) {
    const name = lastName(checkedPath(given))
    if ((options.restore === true) === targets.length > 0) throw usageError('Give either a target or --restore.')
    // Only files and their folders get escaped names; here the directory's own rules apply.
    if (options.replace !== true && name !== '') nameOf(name)
    const masks = masksOf(options.masks)
    await using system = await joinExisting(options)
    const path = await meantRowPath(system, given)
    if (options.restore === true) return await restoreName(system, path)
    const capabilities: Capability[] = []
    for (const target of targets) capabilities.push(...(await capabilitiesOf(system, target)))
    if (options.replace === true) {
      const { version } = await system.directory.lookup(path)
      await system.directory.replace(path, capabilities, { expected: version })
    } else {
      await system.directory.enter(path, capabilities, masks)
    }
  },
})

async function restoreName(system: System, path: string): Promise<void> {
  if (await system.internals.resources.restore(path)) return
  throw new CardumenError('name-unknown', `${path} is not a removed name whose object still has state.`, {
    hint: 'Give the path under which the object was created. For a file, use "cardumen undelete".',
  })
}

export const mkdirCommand = defineCommand({
  name: 'mkdir',
  summary: 'create a directory',
  description: 'Creates a directory and enters it under this name.',
  inputs: [
    argument('<path>', 'name of the new directory'),
    option('-p, --parents', 'also create missing directories above it; no error if it exists'),
    masksOption,
  ],
  notes: [masksHelp],
  examples: [
    ['cardumen mkdir /services', 'in the root'],
    ['cardumen mkdir -p /services/mail/queues', 'with the directories above it'],
    ['cardumen mkdir /private --masks owner=all,group=,other=', 'for holders of "owner" only'],
  ],
  async run(options, given: string) {
    checkedPath(given)
    const masks = masksOf(options.masks)
    await using system = await joinOrCreate(options)
    const path = await meantRowPath(system, given)
    if (options.parents === true) for (const each of pathsTo(path)) await ensureDirectory(system, each, masks)
    else await createDirectory(system, path, masks)
  },
})

interface RmOptions extends StandardOptions {
  readonly destroy?: boolean
  readonly recursive?: boolean
}

const globOption = option('--glob', 'take ?, [a-z] and {a,b} as a pattern also in a name without *')

export const rmCommand = defineCommand({
  name: 'rm',
  summary: 'remove names from their directories',
  description:
    'Removes the name. The object stays: anyone who holds a capability for it can still use it. A folder that is not empty needs -r.\nWith --destroy, the object is destroyed first, and the name is removed only if that succeeded. It also destroys the state that a removed name has left.',
  inputs: [
    argument('<path...>', 'names to remove, or patterns'),
    option('-r, --recursive', 'also empty and destroy directories, unless they have a name elsewhere').conflicts(
      'destroy',
    ),
    option('--destroy', 'destroy the object too; a directory must be empty'),
    forceOption,
    globOption,
  ],
  notes: [patternHelp],
  examples: [
    ['cardumen rm /services/mail', 'remove only the name'],
    ['cardumen rm --destroy /old', 'remove an empty directory and its name'],
    ["cardumen rm -r /drafts '/logs/*.gz'", 'remove a folder, and the files that match'],
  ],
  async run(options, given: readonly string[]) {
    for (const path of given) checkedPath(path)
    await using system = await joinExisting(options)
    const failures = new Failures()
    const { paths, isPattern } = await allMatchesOf(system, given, failures, { needsStar: options.glob !== true })
    const guard = await guardOf(system, options)
    for (const path of options.recursive === true ? outermost(paths) : new Set(paths))
      await failures.attempt(path, async () => {
        await guard.checkRemoval(path, options.recursive === true)
        await remove(system, path, options, isPattern)
      })
    return failures.exitCode
  },
})

/** Files are removed through `system.files`, which notes their paths for `undelete`. */
async function remove(system: System, path: string, options: RmOptions, isPattern: boolean): Promise<void> {
  const rowPath = rowPathOf(path)
  if (options.destroy === true) {
    const found = await system.directory.lookup(rowPath).catch(async (error: unknown) => {
      if (!isCardumenError(error, 'name-unknown')) throw error
      if (await system.internals.resources.restore(rowPath)) return await system.directory.lookup(rowPath)
      if (await system.directory.removeRetired(rowPath)) return undefined
      throw error
    })
    if (found === undefined) return
    for (const capability of found.capabilities) await system.standard(capability).destroy()
    await system.directory.remove(rowPath, { expected: found.version })
  } else if (options.recursive === true || (await isFile(system, path)))
    await system.files.remove(path, { recursive: options.recursive })
  else if (!(await isOwnFolder(system, rowPath))) await system.directory.remove(rowPath)
  else if (isPattern) throw folderRefused(path)
  else
    await system.files.remove(path).catch((error: unknown) => {
      throw isCardumenError(error, 'directory-not-empty') ? folderRefused(path) : error
    })
}

/** False for a name that is missing or hidden, which the removal itself reports. */
async function isOwnFolder(system: System, rowPath: string): Promise<boolean> {
  const found = await system.directory.lookup(rowPath).catch(recoverWith(undefined, 'name-unknown', 'access-refused'))
  return found !== undefined && (await (await system.internals.files.store()).isOwnFolder(found.capability))
}

export const mvCommand = defineCommand({
  name: 'mv',
  summary: 'rename a name, or move names',
  description:
    'Moves a name, with its capabilities and masks, in one atomic step: readers always see exactly one of the two names.\nIf TO ends with "/", or there are several names, it is the directory to move them into. An existing name is never replaced, except a file with --replace.',
  inputs: [
    argument('<from>', 'existing name, or a pattern'),
    argument('<to...>', 'new name; more existing names may come before it'),
    option('--replace', 'let a file replace another file; the name keeps only the rights that both gave'),
    forceOption,
    globOption,
  ],
  notes: [patternHelp],
  examples: [
    ['cardumen mv /services/mail /services/post', 'rename it'],
    ['cardumen mv /services/mail /old/', 'keep the name, in another directory'],
    ["cardumen mv '/inbox/*.pdf' /docs/", 'move all that match'],
  ],
  async run(options, first: string, others: readonly string[]) {
    const { sources, target: given } = splitTarget(first, others)
    for (const path of [...sources, given]) checkedPath(path)
    await using system = await joinExisting(options)
    const failures = new Failures()
    const { paths, isPattern } = await allMatchesOf(system, sources, failures, { needsStar: options.glob !== true })
    const guard = await guardOf(system, options)
    const isInto = given.endsWith('/') || isPattern || sources.length > 1
    const moved = new Set<string>()
    for (const source of outermost(paths))
      await failures.attempt(source, async () => {
        const isOfFile = await isFile(system, source)
        const meant = await meantPath(system, given, !isOfFile)
        // A name may be renamed to the other Unicode form of itself, which would otherwise stand for the source.
        const to = meant === source && !isInto ? pathWithin(folderOf(source), otherNameOf(source, given)) : meant
        const target = isInto ? pathWithin(to, lastName(source)) : to
        const present = await guard.statOf(target)
        await guard.checkMove(source)
        if (present === undefined || options.replace === true) await guard.checkWrite(target, present)
        // Of two sources with the same name, the second must not replace the first.
        if (isOfFile)
          await system.files.move(source, target, { overwrite: options.replace === true && !moved.has(target) })
        else await system.directory.move(rowPathOf(source), rowPathOf(target))
        moved.add(target)
        if (lastName(target) !== lastName(source)) warnIfMisleading(rowPathOf(target))
      })
    return failures.exitCode
  },
})

function otherNameOf(source: string, given: string): string {
  const name = lastName(source)
  const typed = lastName(given)
  return typed.normalize() === name.normalize() ? typed : name
}

/** If the name cannot be looked up, the change itself reports why. */
async function isFile(system: System, path: string): Promise<boolean> {
  const found = await system.directory.lookup(rowPathOf(path)).catch(() => undefined)
  return (await fileOf(system.files.withoutHashing(), found?.capability)) !== undefined
}

function masksOf(text: string | undefined): { readonly masks?: readonly number[] } {
  return text === undefined ? {} : { masks: withMasks([], parseMasks(text)) }
}

/** File systems hold such names, so they are not refused. But one that is typed is more often a slip. */
function warnIfMisleading(rowPath: string): void {
  const name = fileNameOf(lastName(rowPath))
  const plain = plainFormOf(name)
  let reason: string | undefined
  if (name !== name.trim()) reason = 'begins or ends with a space'
  else if (plain !== name && /^[ -~]+$/.test(plain)) reason = `looks like "${plain}"`
  else if (markedName(name) !== name) reason = 'has invisible or look-alike characters'
  if (reason !== undefined) note(`warning: Created "${rowPath}", whose name ${reason}. "cardumen mv" renames it.`)
}

async function createDirectory(system: System, path: string, masks: ReturnType<typeof masksOf>): Promise<void> {
  await system.directory.create(path, masks)
  warnIfMisleading(path)
}

async function ensureDirectory(system: System, path: string, masks: ReturnType<typeof masksOf>): Promise<void> {
  try {
    await createDirectory(system, path, masks)
  } catch (error) {
    if (!isCardumenError(error, 'name-exists')) throw error
    // A caller may have the right to create names without the right to list them.
    const row = await presentRow(system, path).catch(() => undefined)
    if (row?.isDirectory === false) throw new CardumenError('not-a-directory', `${path} exists and is not a directory.`)
  }
}
