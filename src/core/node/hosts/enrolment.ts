/**
 * The life of a state folder's enrolment: joining with a token, and changing its address or the engine's.
 *
 * Before a host asks for anything, it stores a random number, its attempt. The system recognises a repeated command by it,
 * so a kill before `host.json` is written costs neither the token nor the name.
 */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { CardumenError, isCardumenError, restated } from '../../../base/cardumen-error.ts'
import { writePrivateFileOnce } from '../local/private-file.ts'
import { hasState } from '../local/state-folder.ts'
import { fingerprintOf } from './certificates.ts'
import { refuseCopy } from './copied-host.ts'
import { newSecret } from './etcd-users.ts'
import { openHostRows } from './host-engine.ts'
import { enrolledHost, type HostFile, parseHostFile, readHostFile, writeHostFile } from './host-file.ts'
import { hostLocationOf, type HostLocationOptions } from './host-location.ts'
import { engineAddressKey, hostRows } from './host-rows.ts'
import { redeem } from './redeeming/joiner.ts'
import { readEngineCa } from './root-access.ts'
import type { Token } from './token.ts'

/** @throws CardumenError `token-refused`, `state-in-use`, `name-taken`, `unreachable`. */
export async function enrol(folder: string, token: Token, options: HostLocationOptions): Promise<HostFile> {
  const before = readHostFile(folder)
  if (before?.id === token.id) return checkRepeated(folder, before, options)
  if (before !== undefined) {
    const error = alreadyEnrolled(folder, before)
    if (fingerprintOf(before.authority) === token.authority) throw error
    throw restated(error, { message: `The token belongs to another system. ${error.message}` })
  }
  if (hasState(folder))
    throw new CardumenError('state-in-use', `${folder} already has a system of its own, in SQLite.`, {
      hint: 'Run "cardumen down" and move that folder away, or choose another with --home or --system.',
    })
  const location = await hostLocationOf(options, token.engine)
  const credentials = await redeem(token, { ...location, attempt: attemptOf(folder) })
  return completeEnrolment(
    folder,
    parseHostFile(JSON.stringify({ ...credentials, ...location }), "The token's host file"),
  )
}

/** Makes this host, and through their agents all others, use other endpoints of the same etcd. */
export async function changeEngine(folder: string, address: string, caFile: string | undefined): Promise<void> {
  const before = enrolledHost(folder)
  const ca = caFile === undefined ? before.engine.ca : readEngineCa(caFile)
  const host = { ...before, engine: { ...before.engine, address, ca } }
  await using engine = await openHostRows(folder, host)
  await engine.put(engineAddressKey, Buffer.from(address))
  writeHostFile(folder, host)
}

/**
 * Changes the address of this host, by default to the one that `join` would choose. Its running processes follow the file.
 * False if etcd could not be told; the agent does that later.
 */
export async function changeAddress(folder: string, given: string | undefined): Promise<boolean> {
  const before = enrolledHost(folder)
  const host = { ...before, ...(await hostLocationOf({ ...before, address: given }, before.engine.address)) }
  let isTold = true
  try {
    await using engine = await openHostRows(folder, host)
    await refuseCopy(folder, engine)
    const row = await hostRows.get(engine, host.name)
    if (row?.value.id === host.id)
      await engine.transact({
        conditions: [{ kind: 'present', key: row.entry.key }],
        then: [hostRows.put(host.name, { ...row.value, address: host.address })],
      })
  } catch (error) {
    if (!isCardumenError(error, 'engine-failed') && !isCardumenError(error, 'disk-full')) throw error
    isTold = false
  }
  writeHostFile(folder, host)
  return isTold
}

export function attemptOf(folder: string): string {
  return writePrivateFileOnce(attemptPath(folder), newSecret())
}

export function completeEnrolment(folder: string, host: HostFile): HostFile {
  writeHostFile(folder, host)
  rmSync(attemptPath(folder), { force: true })
  return host
}

/** Refuses a repeated command whose options would be ignored. */
export function checkRepeated(folder: string, host: HostFile, options: HostLocationOptions): HostFile {
  for (const field of ['name', 'site', 'address', 'ports'] as const) {
    if (isDeepStrictEqual(options[field] ?? host[field], host[field])) continue
    const error = alreadyEnrolled(folder, host)
    const hint = field === 'address' ? 'Change it with "cardumen host address".' : error.hint
    throw restated(error, { message: `--${field} cannot be changed. ${error.message}`, hint })
  }
  return host
}

export function alreadyEnrolled(folder: string, { name, engine }: HostFile): CardumenError {
  return new CardumenError(
    'state-in-use',
    `${folder} is already enrolled as the host "${name}" of ${engine.address}.`,
    {
      hint: 'If it was copied from another machine, remove it. Otherwise run "cardumen host leave" first, or choose another folder with --home or --system.',
    },
  )
}

export function attemptPath(folder: string): string {
  return join(folder, 'enrolling')
}
