/** `cardumen encrypt`: encrypts the values of an existing system, and replaces its key. */
import process from 'node:process'
import { usageError } from '../../admin/errors.ts'
import { counted, someOf } from '../../admin/units.ts'
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { replacedStatesIn } from '../../engines/sqlite/state-files.ts'
import type { RingRow } from '../../core/node/encryption/key-ring.ts'
import { encryptionKeyOf } from '../../core/node/local/encryption-key.ts'
import { locationOf, stateFolderOf } from '../../core/node/local/state-folder.ts'
import type { EncryptedCounts, EncryptedValues } from '../../system/node/operations/encrypt/encrypt-values.ts'
import { checkedKey, keyVariable } from '../../platform/encryption.ts'
import type { Engine } from '../../platform/engine.ts'
import { announceSystem } from '../shell/chosen-system.ts'
import { defineCommand, jsonOption, option, type StandardOptions } from '../shell/command.ts'
import { Interruption } from '../shell/interruption.ts'
import { joinExisting, joinOrCreate } from '../shell/joined.ts'
import { note, print } from '../shell/terminal.ts'

const progressEveryMs = 5_000

export interface EncryptReport {
  /** The names of the keys that open the system, oldest first. */
  readonly keys: readonly string[]
  /** Set if the command has gone through the stored values. */
  readonly encrypted?: EncryptedValues
}

type Options = StandardOptions & { readonly json?: boolean }

export const encryptCommand = defineCommand({
  name: 'encrypt',
  summary: 'encrypt the stored values of the system, or replace their key',
  description: `Encrypts all values that the system has stored so far, with the key in ${keyVariable}. No member may be running, on any host.\nIf the command is interrupted, the system stays closed until you repeat it. A new system needs no command: the key is enough.\nThe two options replace the key while the system runs. See docs/guides/operations/encryption.md.`,
  inputs: [
    option('--new-key <source>', 'let a second key open the system; give it as env:NAME, the name of a variable'),
    option('--remove-other-key', `let only the key in ${keyVariable} open the system`),
    jsonOption,
  ],
  examples: [
    ['cardumen encrypt', 'run "cardumen down" first, on every host'],
    ['cardumen encrypt --new-key env:NEXT_KEY', 'then restart every process with that key'],
    ['cardumen encrypt --remove-other-key', 'with the new key, when no process has the old one'],
  ],
  async run(options) {
    if (options.newKey !== undefined && options.removeOtherKey === true)
      throw usageError('Give --new-key first, and --remove-other-key when every process has been restarted.')
    const newKey = options.newKey === undefined ? undefined : keyIn(options.newKey)
    const key = encryptionKeyOf()
    if (key === undefined)
      throw new CardumenError('option-invalid', `${keyVariable} is not set.`, {
        hint: 'Set it to the key of the system. To make a first key, run: openssl rand -base64 32',
      })
    await announceSystem(options)
    if (newKey === undefined && options.removeOtherKey !== true) await encrypt(options, key)
    else await rotate(options, key, newKey)
  },
})

/** An error does not repeat the argument, which may be the key itself. */
function keyIn(source: string): string {
  const variable = /^env:(\w+)$/.exec(source)?.[1]
  if (variable === undefined)
    throw usageError('--new-key must be env:NAME, since other users can see arguments with "ps".')
  if (!process.env[variable]) throw usageError(`The variable ${variable} is not set.`)
  return checkedKey(variable, process.env[variable])
}

async function openSystem(options: Options): Promise<Engine> {
  const { hostOf, openEngine } = await import('../../system/node/joining/open-engine.ts')
  const folder = stateFolderOf(options)
  return await openEngine(folder, await hostOf(folder), { ...locationOf(options), create: false, keyUse: 'encrypts' })
}

async function encrypt(options: Options, key: string): Promise<void> {
  const { closeForEncryption, encryptValues } = await import('../../system/node/operations/encrypt/encrypt-values.ts')
  const folder = stateFolderOf(options)
  const close = async (): Promise<RingRow | undefined> => {
    await using engine = await openSystem(options)
    return await closeForEncryption(engine, key, {
      folder: engine.isRemote === true ? undefined : folder,
      onWait: note,
    })
  }
  const finished = await close().catch(async (error: unknown) => {
    if (!isCardumenError(error, 'system-absent')) throw error
    await (await joinOrCreate(options)).close()
    return await close()
  })
  if (finished !== undefined) return await report(options, finished, 'The system is encrypted already.')
  using interruption = new Interruption()
  await using system = await joinExisting(options)
  const { ring, ...encrypted } = await encryptValues(system.internals, {
    signal: interruption.signal,
    onProgress: progressNotes(),
  }).catch((error: unknown) => {
    if (!isCardumenError(error, 'disk-full')) throw error
    throw restated(error, { hint: 'Make room on that disk, and repeat the command. The system is closed until then.' })
  })
  await report(options, ring, `Encrypted ${countsText(encrypted)}.`, encrypted)
  if (encrypted.unreachable.length > 0)
    throw new CardumenError(
      'content-missing',
      `The large values of ${someOf(encrypted.unreachable)} are still in clear, because this host cannot read them.`,
      { hint: 'Repeat the command on the hosts that have them, while the system is stopped.' },
    )
  if (encrypted.receiptFailure !== undefined)
    throw new CardumenError(
      'database-failed',
      `The receipts of step.transaction are still in clear: ${encrypted.receiptFailure}`,
      { hint: "Let the engine's role read and update cardumen_steps.receipts, and repeat the command." },
    )
  note('Earlier backups and dumps are still in clear. Take a new backup, and remove them.')
  for (const path of replacedStatesIn(folder)) note(`So is ${path}, which a restore has kept.`)
}

async function rotate(options: Options, key: string, newKey: string | undefined): Promise<void> {
  const { addKey, removeOtherKey } = await import('../../system/node/operations/encrypt/rotation.ts')
  await using engine = await openSystem(options)
  if (newKey === undefined)
    return await report(
      options,
      await removeOtherKey(engine, key, note),
      'Keep the old key as long as you keep earlier backups.',
    )
  const next = `Restart every process with the new key in ${keyVariable}. Then run "cardumen encrypt --remove-other-key" with it.`
  await report(options, await addKey(engine, key, newKey, note), next)
}

async function report(options: Options, ring: RingRow, text: string, encrypted?: EncryptedValues): Promise<void> {
  const keys = (await import('../../core/node/encryption/key-ring.ts')).keyNamesOf(ring)
  if (options.json === true)
    return print(JSON.stringify({ keys, ...(encrypted && { encrypted }) } satisfies EncryptReport))
  print(keys.length === 1 ? `The key ${keys[0]} opens the system.` : `The keys ${keys.join(' and ')} open the system.`)
  print(text)
}

function progressNotes(): (counts: EncryptedCounts) => void {
  let toldAtMs = performance.now()
  return (counts) => {
    if (performance.now() - toldAtMs < progressEveryMs) return
    toldAtMs = performance.now()
    note(`So far: ${countsText(counts)}.`)
  }
}

function countsText({ runs, parts, rows, largeValues, receipts }: EncryptedCounts): string {
  const ofRuns = `${counted(runs, 'run')} with ${counted(parts, 'part')}`
  return `${ofRuns}, ${counted(rows + receipts, 'other row')} and ${counted(largeValues, 'large value')}`
}
