/** `cardumen backup`, `restore` and `migrate`: copy the state of the system to a file, from a file, or to another engine. */
import process from 'node:process'
import { usageError } from '../../admin/errors.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { isPostgresAddress } from '../../engines/engine-address.ts'
import type { CopyOptions } from '../../engines/engine-snapshot.ts'
import type { BackedUp, Restored } from '../../engines/sqlite/state-backup.ts'
import type { HostLocationOptions } from '../../core/node/hosts/host-location.ts'
import type { PackingOptions } from '../../system/node/operations/backup-contents.ts'
import type { RestoredWork } from '../../system/node/operations/restored-work.ts'
import { engineAddressOf, hasState, isEnrolled, stateFolderOf } from '../../core/node/local/state-folder.ts'
import { checkSqliteIsMeant } from '../../core/node/local/system-choice.ts'
import { announceSystem } from '../shell/chosen-system.ts'
import { argument, defineCommand, jsonOption, option, type StandardOptions } from '../shell/command.ts'
import { adviseNewHost, engineCaOption, passwordOption, hostLocationOptions } from '../hosts/host-options.ts'
import { Interruption } from '../shell/interruption.ts'
import { ProgressBar } from '../shell/progress-bar.ts'
import { note, print } from '../shell/terminal.ts'
import { size, someOf } from '../../admin/units.ts'
import { encryptionKeyOf } from '../../core/node/local/encryption-key.ts'

interface Options extends StandardOptions, HostLocationOptions {
  readonly engine?: string | undefined
  readonly moved?: boolean
  readonly engineCa?: string
  readonly passwordFile?: string
}

type RestoreResult = Restored & RestoredWork & { readonly engine?: string }

/** What `init` needs to enrol this host. */
const enrolmentOptions = [engineCaOption, ...hostLocationOptions]

const addressHelp = `
An ADDRESS is a URL of PostgreSQL or an address of etcd. Other users can see arguments with "ps", so give one
that has a password as env:NAME, which stands for the environment variable NAME.`

export const backupCommand = defineCommand({
  name: 'backup',
  summary: 'write the state of the system to a file',
  description:
    'Writes the state that the members share to one file, as it is at this moment. Members may keep running and writing.\nThe file contains keys and capabilities: protect it like a password.',
  inputs: [
    argument('<file>', 'file to create; it must not exist yet'),
    option(
      '--engine <address>',
      'the server that has the system (default: CARDUMEN_ENGINE, else the state folder decides)',
    ),
    option('--moved', 'back up what a system has left in PostgreSQL when it moved away'),
    jsonOption,
  ],
  notes: [addressHelp],
  examples: [
    ['cardumen backup monday.db', 'the state of this project'],
    ['cardumen backup --home /srv/state /backups/$(date +%F).db', 'a new file every day'],
    ['cardumen restore monday.db', 'restore it'],
  ],
  async run(given, file: string) {
    const options = { ...given, engine: addressIn('--engine', given.engine) ?? engineAddressOf({}) }
    await announceSystem(options)
    const copied = await backUp(options, file)
    if (options.json === true) print(JSON.stringify(copied))
    else print(`${copied.file}  ${size(copied.sizeBytes)}, revision ${copied.revision}`)
    if (copied.incomplete !== undefined)
      throw new CardumenError(
        'content-missing',
        `The backup was written, but lacks large values of ${someOf(copied.incomplete)}.`,
        {
          hint: 'Start the hosts that are down, and back up again. A system that is not converted yet needs the command of its own release for that.',
        },
      )
  },
})

export const restoreCommand = defineCommand({
  name: 'restore',
  summary: 'restore the state of the system from a file',
  description:
    'Restores the state that "cardumen backup" wrote, and keeps the current state beside it. No member may be running, on any host.\nAll work is paused afterwards if it was paused in either state.\nCapabilities revoked since the backup are valid again: see docs/guides/operations/back-up-and-restore.md.',
  inputs: [
    argument('<file>', 'a backup, of any engine'),
    option(
      '--engine <address>',
      'restore on this server; for etcd, also enrol this host (default: CARDUMEN_ENGINE, else the state folder decides)',
    ),
    passwordOption,
    ...enrolmentOptions,
    jsonOption,
  ],
  notes: [addressHelp],
  examples: [
    ['cardumen restore monday.db', 'run "cardumen down" first'],
    ['cardumen restore --home /srv/state monday.db', 'to another folder, or on another machine'],
    ['cardumen restore monday.db --engine env:DATABASE_URL', 'in PostgreSQL'],
    ['cardumen restore monday.db --engine etcd://d,e,f/shop', 'after the loss of etcd'],
  ],
  async run(options, file: string) {
    const engine = addressIn('--engine', options.engine) ?? engineAddressOf({})
    const folder = stateFolderOf({ ...options, engine })
    const isEtcd = engine === undefined ? isEnrolled(folder) : !isPostgresAddress(engine)
    if (!isEtcd) refuseEnrolment(options)
    if (!isEtcd && engine === undefined) checkSqliteIsMeant({}, folder)
    await announceSystem({ ...options, engine })
    const restored = await withProgress(async (copying): Promise<RestoreResult> => {
      const all = { ...options, ...copying, folder, onNote: note, revives: options.engine !== undefined }
      if (isEtcd || engine !== undefined)
        return (await import('../../system/node/operations/server-backup.ts')).restoreOnServer(file, engine, all)
      const { restoreWithContents } = await import('../../system/node/operations/backup-contents.ts')
      const { restoreState } = await import('../../engines/sqlite/state-backup.ts')
      return restoreWithContents(file, folder, all, (restoring) => restoreState(file, folder, restoring))
    })
    await finishConversion(folder, engine)
    if (isEtcd) await adviseNewHost(folder, options)
    const { haveOtherKeys } = await import('../../system/node/operations/rekey/restored-keys.ts')
    if (restored.replaced !== undefined && (await haveOtherKeys(file, restored.replaced)))
      note(`${file} has other keys than the state that it replaced. If they have leaked, run "cardumen rekey" now.`)
    const isWorkPaused = restored.workPausedIn !== undefined
    if (options.json === true) return print(JSON.stringify({ ...restored, isWorkPaused }))
    print(
      `Restored in ${isEtcd ? 'etcd' : (restored.engine ?? folder)}; the system continues from revision ${restored.revision}.`,
    )
    if (restored.replaced !== undefined) print(`The previous state was kept as ${restored.replaced}.`)
    if (isWorkPaused) {
      const where = restored.workPausedIn === 'backup' ? 'backup' : 'previous state'
      print(`All work is paused, as it was in the ${where}. "cardumen work resume" resumes it.`)
    }
    if (isEtcd)
      print('Run "cardumen up" on each host. One that "cardumen host ls" does not list must leave and join again.')
  },
})

export const migrateCommand = defineCommand({
  name: 'migrate',
  summary: 'move the system between SQLite, PostgreSQL and etcd',
  description:
    'Moves the state, with its files and large values, to another engine, and closes the old one. Capabilities stay valid.\nNo member may be running, on any host. A move to etcd also does what "init" does. If the command is interrupted, repeat it.',
  inputs: [
    option('--to <engine>', 'an address, or "sqlite" for the state folder').makeOptionMandatory(),
    option(
      '--from <engine>',
      'an address (default: CARDUMEN_ENGINE unless that is the target, else the state folder decides)',
    ),
    option('--allow-missing', 'move the system even if some of its files or large values are not found'),
    passwordOption,
    ...enrolmentOptions,
    jsonOption,
  ],
  notes: [addressHelp],
  examples: [
    ['cardumen migrate --to env:DATABASE_URL', 'to PostgreSQL; run "cardumen down" first'],
    ['cardumen migrate --from env:OLD_URL --to env:NEW_URL', 'to another database or schema'],
    ['cardumen migrate --to etcd://a,b,c/shop', 'to etcd'],
    ['cardumen migrate --to sqlite', 'back to this machine alone'],
  ],
  async run(options) {
    const to = options.to === 'sqlite' ? options.to : addressIn('--to', options.to, '"sqlite", ')
    const inForce = engineAddressOf({})
    const from = addressIn('--from', options.from) ?? (inForce === to ? undefined : inForce)
    const isEtcd = to.startsWith('etcd')
    if (!isEtcd) refuseEnrolment(options)
    const folderOf = (engine = ''): string =>
      stateFolderOf({ ...options, engine: isPostgresAddress(engine) ? engine : '' })
    const target = to === 'sqlite' ? folderOf() : to
    await announceSystem({ ...options, engine: from ?? '' }, target)
    const folder = from === undefined ? existingFolder(folderOf()) : folderOf()
    const { migrate } = await import('../../core/node/hosts/moving/migration.ts')
    const migrated = await withProgress((copying) =>
      migrate(to, {
        ...options,
        ...copying,
        onNote: note,
        from,
        folder,
        fromFolder: folderOf(from),
        toFolder: folderOf(to),
      }),
    )
    await finishConversion(folderOf(to), to === 'sqlite' ? undefined : to)
    if (isEtcd) await adviseNewHost(folder, options)
    else if (to === 'sqlite' && !isPostgresAddress(from)) await warnOfValuesElsewhere(migrated.engine, folder)
    if (options.json === true) return print(JSON.stringify(migrated))
    print(`The system is in ${migrated.engine}, and continues from revision ${migrated.revision}.`)
    print(nextStep(from, to))
  },
})

async function backUp(
  options: StandardOptions & Pick<Options, 'engine' | 'moved'>,
  file: string,
): Promise<BackedUp & { readonly incomplete?: readonly string[] }> {
  const { backUpWithContents } = await import('../../system/node/operations/backup-contents.ts')
  return await withProgress((copying) =>
    backUpWithContents(options, copying, (completing) => backUpRows(options, file, completing)),
  )
}

/** Moves the runs that a copy has carried into the run store, so that the first member need not. That needs the key, if it has one. */
async function finishConversion(folder: string, address: string | undefined): Promise<void> {
  const { hostOf, openEngine } = await import('../../system/node/joining/open-engine.ts')
  const options = { engine: address ?? '', create: false, raisesFormat: false, hasBegunConversion: true, warn: note }
  try {
    await using engine = await openEngine(folder, await hostOf(folder), { ...options, keyUse: 'looks' })
    if (engine.encryption === undefined && encryptionKeyOf() !== undefined)
      note('This state is not encrypted. Run "cardumen encrypt" before you start processes that have a key.')
  } catch (error) {
    if (isCardumenError(error, 'encryption-key-wrong'))
      note('This state is encrypted. Start your processes with the key that it had when it was copied.')
    else if (isCardumenError(error, 'encryption-pending')) note(`${error.message} ${error.hint}`)
    else if (!isCardumenError(error, 'state-older')) throw error
  }
}

function nextStep(from: string | undefined, to: string): string {
  if (isPostgresAddress(to)) return 'Set CARDUMEN_ENGINE to its URL on every machine, and start your programs.'
  const start = isPostgresAddress(from) ? 'Unset CARDUMEN_ENGINE, and start it' : 'Start it'
  const ofHosts = isPostgresAddress(from) ? '' : ' On other hosts, run "cardumen host leave --force".'
  return `${start} with "cardumen up".${to === 'sqlite' ? ofHosts : ' Then add hosts with "cardumen token create".'}`
}

/** An error does not repeat the text, since a password in a malformed URL cannot be recognised. */
function addressIn<Given extends string | undefined>(
  flag: string,
  given: Given,
  others = '',
): string | Extract<Given, undefined> {
  if (given === undefined) return given as Extract<Given, undefined>
  const variable = /^env:(\w+)$/.exec(given)?.[1]
  const address = variable === undefined ? given : (process.env[variable] ?? '')
  if (/^(?:etcd|postgres(?:ql)?:)/.test(address)) return address
  if (variable === undefined)
    throw usageError(`${flag} must be ${others}env:NAME, or an address that begins with postgres:// or etcd://.`)
  throw usageError(
    `The variable ${variable} ${address === '' ? 'is not set' : 'does not begin with postgres:// or etcd://'}.`,
  )
}

async function backUpRows(options: Options, file: string, copying: PackingOptions): Promise<BackedUp> {
  const { engine: address, moved } = options
  const folder = stateFolderOf(options)
  if (address === undefined && !isEnrolled(existingFolder(folder))) {
    const { noteLiveMembers } = await import('../../system/node/operations/restored-work.ts')
    const complete = async (partial: string): Promise<void> => {
      noteLiveMembers(partial)
      await copying.complete?.(partial)
    }
    return (await import('../../engines/sqlite/state-backup.ts')).backUpState(folder, file, { ...copying, complete })
  }
  const { backUpServer } = await import('../../system/node/operations/server-backup.ts')
  const { enrolledHost } = await import('../../core/node/hosts/host-file.ts')
  return backUpServer(address === undefined ? enrolledHost(folder) : { engine: { address } }, file, {
    ...copying,
    moved,
  })
}

async function warnOfValuesElsewhere(stateFile: string, folder: string): Promise<void> {
  const holders = await (await import('../../system/node/operations/backup-contents.ts')).holdersWithoutFile(
    stateFile,
    folder,
  )
  if (holders.length === 0) return
  note(`Large values of ${someOf(holders)} are only on other hosts.`)
  note(`Copy the folder "contents" from the state folder of each into ${folder}.`)
}

export function existingFolder(folder: string): string {
  if (!hasState(folder)) throw new CardumenError('system-absent', `There is no system state in ${folder}.`)
  return folder
}

function refuseEnrolment(options: Options): void {
  const given = enrolmentOptions.find((each) => each.attributeName() in options)
  if (given !== undefined)
    throw new CardumenError('option-invalid', `--${given.name()} applies only when the state goes to etcd.`)
}

/** Shows the progress of a copy in per cent, and lets Ctrl-C cancel it. */
async function withProgress<Result>(copy: (options: CopyOptions) => Promise<Result>): Promise<Result> {
  using interruption = new Interruption()
  using bar = new ProgressBar('copying', 100)
  let shown = ''
  const onProgress = (done: number, phase = ''): void => {
    const percent = Math.floor(done * 100)
    if (shown !== (shown = `${percent} ${phase}`)) bar.advanceTo(percent, phase)
  }
  return await copy({ signal: interruption.signal, onProgress })
}
