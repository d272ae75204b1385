/** `cardumen rekey`: replaces the keys that a leaked dump or backup contains. */
import { someOf } from '../../admin/units.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { entriesBelow } from '../../kernel/engine-rows.ts'
import type { Administration } from '../../core/node/hosts/administration.ts'
import { isEnrolled, stateFolderOf } from '../../core/node/local/state-folder.ts'
import type { Holders } from '../../system/node/operations/rekey/capability-holders.ts'
import { passwordOption } from '../hosts/host-options.ts'
import { announceSystem } from '../shell/chosen-system.ts'
import { defineCommand, jsonOption, option } from '../shell/command.ts'
import { openExisting } from '../shell/joined.ts'
import { confirm } from '../shell/question.ts'
import { note, print } from '../shell/terminal.ts'
import { encryptionKeyOf } from '../../core/node/local/encryption-key.ts'

export interface RekeyReport extends Holders {
  readonly isDone: boolean
  /** How many WebDAV passwords and join tokens end. */
  readonly davPasswords: number
  readonly joinTokens: number
  /** The partner and the path of each grant that ends. */
  readonly grants: readonly string[]
  /** The hosts on etcd that must join again. */
  readonly hosts: readonly string[]
  /** The files with changes in the spool of a mount on this machine, which only the old keys can store. */
  readonly unstored: readonly string[]
}

export const rekeyCommand = defineCommand({
  name: 'rekey',
  summary: 'replace the keys of the system, after a dump or a backup has leaked',
  description:
    'Draws new keys for all capabilities and a new certificate authority. The directory, kept services and detached programs keep their rights.\nEvery other capability stops working, and so do WebDAV passwords, grants, join tokens and, on etcd, the other hosts. It lists them first.\nNo member may be running, on any host. If the command is interrupted, the system stays closed until you repeat it.',
  inputs: [
    option('--dry-run', 'only list what would stop working; members may be running'),
    option('--force', 'go on although runs or durable objects hold capabilities, or a mount has left changes unstored'),
    option('-y, --yes', 'do not ask'),
    passwordOption,
    jsonOption,
  ],
  examples: [
    ['cardumen rekey --dry-run', 'see what it would cost'],
    ['cardumen rekey', 'run "cardumen down" first, on every host'],
  ],
  async run(options) {
    const { checkStopped, holdersOfOldKeys, isRekeyUnfinished, rekey } = await import(
      '../../system/node/operations/rekey/rekey.ts'
    )
    const { hostRows, tokenRows } = await import('../../core/node/hosts/host-rows.ts')
    const { enrolledHost } = await import('../../core/node/hosts/host-file.ts')
    const { gatewayPrefix, grantRows } = await import('../../gateway/grants.ts')
    const { passwordPrefix } = await import('../../http/dav/passwords.ts')
    const { spooledPaths } = await import('../../files/node/mount/spool-folder.ts')
    await announceSystem(options)
    const folder = stateFolderOf(options)
    const isDry = options.dryRun === true
    await using stack = new AsyncDisposableStack()
    let administration: Administration | undefined
    // The host's own password changes, so an interrupted command can be repeated only as etcd's root.
    if (isEnrolled(folder) && !isDry) {
      const hosts = await import('../../core/node/hosts/administration.ts')
      administration = stack.use(await hosts.Administration.open(folder, options))
    }
    const { withEncryption } = await import('../../system/node/conversion/open-converted.ts')
    const engine =
      administration === undefined
        ? stack.use(await openExisting(options))
        : await withEncryption(administration.engine, { encryptionKey: encryptionKeyOf() })
    if (!isDry) await checkStopped(engine, note)
    await administration?.checkReplaceable(folder)
    const secretPrefixes = [gatewayPrefix, passwordPrefix]
    const ownId = isEnrolled(folder) ? enrolledHost(folder).id : undefined
    const report: RekeyReport = {
      isDone: false,
      ...(await holdersOfOldKeys(engine, { folder, secretPrefixes })),
      davPasswords: (await entriesBelow(engine, passwordPrefix)).length,
      joinTokens: (await tokenRows.list(engine)).filter(({ value }) => value.redeemer === undefined).length,
      grants: (await grantRows.list(engine)).map(({ value }) => `${value.partner} ${value.path}`),
      hosts: (await hostRows.list(engine)).filter(({ value }) => value.id !== ownId).map(({ name }) => name),
      unstored: spooledPaths(folder),
    }
    for (const line of linesOf(report)) (options.json === true ? note : print)(line)
    if (isDry) return options.json === true ? print(JSON.stringify(report)) : print('Nothing was changed.')
    if (!(await isRekeyUnfinished(engine))) {
      if (options.force !== true) refuseLosses(report)
      if (options.yes !== true) await confirm('Replace the keys?')
    }
    await rekey(engine, { folder, secretPrefixes, whileClosed: () => administration?.replaceAuthority(folder) })
    if (options.json === true) return print(JSON.stringify({ ...report, isDone: true }))
    print(
      'The keys are replaced. Take a new backup, since an earlier one would bring the old keys back, and start the system.',
    )
  },
})

function linesOf(report: RekeyReport): string[] {
  const { runs, objects, rows, unsearched, runsWithTokens, davPasswords, joinTokens, grants, hosts, unstored } = report
  const named = (names: readonly string[], what: string, cure = ''): string[] =>
    names.length === 0 ? [] : [`  ${what}: ${someOf(names)}${cure && `. ${cure}`}`]
  const counted = (count: number, what: string, command: string): string[] =>
    count === 0 ? [] : [`  ${what}: ${count}. Create new ones with "cardumen ${command}".`]
  const staying = named(runsWithTokens, 'the unused tokens of the runs', 'Cancel a run to end its tokens.')
  return [
    'These stop working:',
    '  every capability that is kept outside the system, or inside a file',
    '  changes that a killed mount has left on another machine. "cardumen status" there shows them.',
    ...named(unstored, 'the unstored changes on this machine, to the files'),
    ...named(runs, 'the capabilities in the runs'),
    ...named(objects, 'the capabilities in the durable objects'),
    ...named(rows, 'the capabilities in the rows'),
    ...named(unsearched, 'any capabilities in the large values that this host lacks, of the rows'),
    ...counted(davPasswords, 'WebDAV passwords', 'dav --new-password'),
    ...named(grants, 'the grants', 'Send new invitations with "cardumen gateway grant".'),
    ...counted(joinTokens, 'join tokens', 'token create'),
    ...named(hosts, 'the hosts', 'On each, run "cardumen host leave" and then "cardumen join" with a new token.'),
    ...(staying.length === 0 ? [] : ['These stay valid, although a dump contains them:', ...staying]),
  ]
}

function refuseLosses({ runs, objects, unsearched, unstored }: RekeyReport): void {
  if (unstored.length > 0)
    throw new CardumenError('state-in-use', 'A mount on this machine has left changes that are not stored yet.', {
      hint: 'Repeat the command that mounted, which stores them. --force gives them up.',
    })
  if (runs.length + objects.length + unsearched.length === 0) return
  const verb = runs.length + objects.length === 0 ? 'may hold' : 'hold'
  throw new CardumenError('state-in-use', `Runs or durable objects ${verb} capabilities that would stop working.`, {
    hint: 'Let them finish and delete them, or add --force. Their files are kept either way. --dry-run --json lists them all.',
  })
}
