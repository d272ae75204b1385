/**
 * Replaces the keys that a copy of the engine's rows gives away.
 *
 *     close `root` → close each identity, with both keys → reissue → delete secrets → open each identity → open `root`
 *
 * No process starts while `root` is closed (`closed-keys.ts`), so nothing sees a state in between. A repeated command takes
 * every step again; an identity that was opened already just gets one more key. All writes have the revision of `root` as
 * their condition, so of two commands the later one wins.
 */
import { CardumenError } from '../../../../base/cardumen-error.ts'
import { chunksOf } from '../../../../base/chunks.ts'
import { closedValue, secretsInClosed } from '../../../../kernel/capabilities/closed-keys.ts'
import { identityPrefix } from '../../../../kernel/capabilities/identity.ts'
import { asRead, entriesBelow } from '../../../../kernel/engine-rows.ts'
import { sleep } from '../../../../kernel/sleep.ts'
import { hostClock } from '../../../../os/host-clock.ts'
import type { Crypto } from '../../../../platform/crypto.ts'
import { type Engine, type Entry, type Operation, operationsPerTransactionMax } from '../../../../platform/engine.ts'
import { replacementsPrefix, rootKey, rootWrite } from '../../../../core/naming/directory/client.ts'
import { directoryIdentity, rootObject } from '../../../../core/naming/directory/interface.ts'
import { agentRows, authorityKey, memberRows, tokenRows } from '../../../../core/node/hosts/host-rows.ts'
import { ContentReader } from '../../../../core/node/hosts/moving/stored-contents.ts'
import { auditWrite } from '../audit-write.ts'
import { ofLivingHolders, type OnWait } from '../living-holders.ts'
import { findHolders, type Holders } from './capability-holders.ts'
import { type ChangingIdentities, type ChangingIdentity, changingIdentities } from './identities.ts'
import { findPrograms, writesForPrograms } from './program-capabilities.ts'
import { Reissuing, reissuedPrefixes, type Write } from './reissuing.ts'

/** The row of a member that has just died goes within moments. */
const looksMax = 10
const lookPollMs = 50
const namesShownMax = 8

export interface RekeyOptions {
  /** The state folder, which may have large values. */
  readonly folder: string
  /** The prefixes of the rows that have secrets of the layers above. They are deleted. */
  readonly secretPrefixes: readonly string[]
  /** Replaces what is kept outside the rows. It runs while the system is closed, and again if the command is repeated. */
  readonly whileClosed?: () => Promise<void> | undefined
  /** That of the members, since a port follows from its key. Default: this host's. */
  readonly crypto?: Crypto
}

export async function isRekeyUnfinished(engine: Engine): Promise<boolean> {
  return secretsInClosed((await engine.get(rootKey))?.value) !== undefined
}

/** Changes nothing, and works beside live members. */
export async function holdersOfOldKeys(engine: Engine, options: RekeyOptions): Promise<Holders> {
  const { folder, secretPrefixes, crypto } = options
  const skipped = [...reissuedPrefixes, ...secretPrefixes, replacementsPrefix, 'name/']
  return await findHolders(engine, readerOf(engine, folder), await changingIdentities(engine, crypto), skipped)
}

/** @throws CardumenError `state-in-use` while anything runs, or a change of the directory is unfinished. */
export async function checkStopped(engine: Engine, onWait?: OnWait): Promise<void> {
  const findRunning = async (): Promise<Entry[]> => [
    ...(await entriesBelow(engine, agentRows.prefix)),
    ...(await entriesBelow(engine, memberRows.prefix)),
  ]
  let running = await ofLivingHolders(engine, findRunning, onWait)
  for (let look = 0; running.length > 0 && look < looksMax; look++) {
    for (const { lease } of running) if (lease !== undefined) engine.suspect(lease)
    await sleep(hostClock, lookPollMs, undefined)
    running = await findRunning()
  }
  if (running.length === 0) return await checkDirectory(engine)
  const names = running.slice(0, namesShownMax).map(({ key }) => key.replace(/^agent\//, 'host ').replace('/', ' '))
  if (running.length > namesShownMax) names.push(`and ${running.length - namesShownMax} more`)
  throw new CardumenError('state-in-use', `The system is running: ${names.join(', ')}.`, {
    hint: 'Stop the containers or run "cardumen down" on every host, and end the programs that joined on their own. A host that has died counts until its leases expire.',
  })
}

/** A replacement names the revisions of its rows, which reissuing changes. */
async function checkDirectory(engine: Engine): Promise<void> {
  if ((await engine.list(replacementsPrefix, { entriesMax: 1 })).entries.length === 0) return
  throw new CardumenError('state-in-use', 'A change of several files was interrupted, and is not finished yet.', {
    hint: 'Run "cardumen ls", which finishes it, and repeat this command.',
  })
}

/**
 * Call `checkStopped` first, or live members may find the system closed for a moment.
 * @throws CardumenError `state-in-use`, and what the engine throws. If the system stays closed, call it again.
 */
export async function rekey(engine: Engine, options: RekeyOptions): Promise<void> {
  const { folder, secretPrefixes, whileClosed, crypto } = options
  const root = await engine.get(rootKey)
  const closing = await engine.transact({
    conditions: [asRead(rootKey, root)],
    then: [{ kind: 'put', key: rootKey, value: closedValue([]) }],
  })
  if (!closing.succeeded) throw overtaken()
  const write: Write = async (operations) => {
    for (const then of chunksOf(operations, operationsPerTransactionMax))
      if (!(await engine.transact({ conditions: [asRead(rootKey, closing)], then })).succeeded) throw overtaken()
  }
  const wasOpen = secretsInClosed(root?.value) === undefined
  let identities: ChangingIdentities = new Map()
  try {
    await checkStopped(engine)
    identities = await changingIdentities(engine, crypto)
    await write(identityWrites(identities, ({ before, change }) => closedValue([before, change.after.secrets])))
    // A process that was given its capabilities does not read `root`, and may have read an identity just now.
    await checkStopped(engine)
  } catch (error) {
    const reopening: Operation = root
      ? { kind: 'put', key: rootKey, value: root.value }
      : { kind: 'delete', key: rootKey }
    if (wasOpen) await write([...identityWrites(identities, ({ before }) => before), reopening])
    throw error
  }
  await write(await writesForPrograms(engine, await findPrograms(engine, readerOf(engine, folder), identities)))
  await new Reissuing(engine, identities, write).run()
  for (const prefix of [...secretPrefixes, authorityKey, tokenRows.prefix])
    await write((await entriesBelow(engine, prefix)).map(({ key }) => ({ kind: 'delete', key })))
  await whileClosed?.()
  await write(identityWrites(identities, ({ change }) => change.after.secrets))
  const directory = [...identities.values()].find(({ name }) => name === directoryIdentity)
  await write([
    directory ? rootWrite(directory.change.mint(rootObject).capability) : { kind: 'delete', key: rootKey },
    auditWrite(engine, 'rekey', closing.revision, { what: 'revoked', name: 'all keys' }),
  ])
}

function readerOf(engine: Engine, folder: string): ContentReader {
  const stored = { systemId: engine.systemId, get: (key: string) => engine.get(key) }
  return new ContentReader(stored, { folder, objectStore: engine.objectStore }, {})
}

function identityWrites(identities: ChangingIdentities, valueOf: (each: ChangingIdentity) => Uint8Array): Operation[] {
  return [...identities.values()].map((each) => ({
    kind: 'put',
    key: identityPrefix + each.name,
    value: valueOf(each),
  }))
}

function overtaken(): CardumenError {
  return new CardumenError('state-in-use', 'Another command is replacing the keys of the system.', {
    hint: 'Let that one finish.',
  })
}
