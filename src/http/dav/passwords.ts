/** Short passwords that stand for a directory capability, for clients that cannot take its text. Only hashes are stored. */
import { randomBytes } from 'node:crypto'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { isTemporary } from '../../base/temporary-errors.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { rightsText } from '../../kernel/capabilities/rights.ts'
import { entriesBelow } from '../../kernel/engine-rows.ts'
import type { System } from '../../system/system.ts'
import { hashOf, presentedCapability } from '../bearer.ts'

export const passwordPrefix = 'dav/password/'
const idBytes = 6
/** The search for the folders of passwords ends after this many names. */
const namesSearchedMax = 100_000

/** A lasting password, without its secret. */
export interface DavPassword {
  /** It names the password for `removeDavPassword`, and opens nothing. */
  readonly id: string
  /** Undefined if the folder was not found below this process's root. */
  readonly path: string | undefined
  readonly rights: string
  readonly expiresAtMs: number | undefined
  /** False once its capability has expired or was revoked, or its folder was destroyed. */
  readonly isValid: boolean
}

/** 24 characters and 96 bits, with nothing that a shell, a URL or a file of secrets treats specially. */
export function randomPassword(): string {
  return randomBytes(12).toString('hex')
}

/**
 * Every gateway of the system that accepts capabilities takes the password in place of this one.
 * @throws CardumenError `not-a-directory`, and what refuses the capability.
 */
export async function createDavPassword(system: System, directory: Capability): Promise<string> {
  await system.openDirectory(presentedCapability(Capability.toText(directory))).sequence()
  const password = randomPassword()
  await system.internals.member.engine.put(keyOf(password), Capability.toBytes(directory))
  return password
}

/** The lasting passwords, oldest first. */
export async function listDavPasswords(system: System): Promise<DavPassword[]> {
  const entries = await entriesBelow(system.internals.member.engine, passwordPrefix)
  const rows = entries
    .toSorted((left, right) => left.revision - right.revision)
    .map(({ key, value }) => ({ id: idOfKey(key), capability: Capability.fromBytes(value) }))
  const paths = await pathsOf(
    system,
    rows.flatMap(({ capability }) => capability ?? []),
  )
  const passwords = rows.map(async ({ id, capability }) => ({
    id,
    path: capability && paths.get(objectOf(capability)),
    rights: rightsText(capability?.rights ?? 0),
    expiresAtMs: capability?.expiresAtMs,
    isValid: capability !== undefined && (await opensFolder(system, capability)),
  }))
  return await Promise.all(passwords)
}

/**
 * The capability stays valid.
 * @param password - the password itself, or an item of `listDavPasswords`.
 * @throws CardumenError `name-unknown`.
 */
export async function removeDavPassword(system: System, password: string | Pick<DavPassword, 'id'>): Promise<void> {
  const { engine } = system.internals.member
  const key =
    typeof password === 'string'
      ? keyOf(password)
      : (await entriesBelow(engine, passwordPrefix)).find((entry) => idOfKey(entry.key) === password.id)?.key
  if (key === undefined || (await engine.delete(key)) === undefined)
    throw new CardumenError('name-unknown', 'The system has no such WebDAV password.', {
      hint: '"cardumen dav --passwords" lists them.',
    })
}

export function idOfPassword(password: string): string {
  return idOfKey(keyOf(password))
}

export async function capabilityOfPassword(system: System, password: string): Promise<Capability | undefined> {
  const entry = await system.internals.member.engine.get(keyOf(password))
  return entry && Capability.fromBytes(entry.value)
}

function keyOf(password: string): string {
  return passwordPrefix + hashOf(password)
}

function idOfKey(key: string): string {
  return Buffer.from(key.slice(passwordPrefix.length), 'base64').subarray(0, idBytes).toString('hex')
}

function objectOf(capability: Capability): string {
  return `${Capability.portOf(capability)} ${Capability.partsOf(capability).object}`
}

function opensFolder(system: System, capability: Capability): Promise<boolean> {
  return system
    .openDirectory(capability)
    .sequence()
    .then(
      () => true,
      (error: unknown) => {
        if (isRefusal(error)) return false
        throw error
      },
    )
}

function isRefusal(error: unknown): boolean {
  return isCardumenError(error) && !isTemporary(error)
}

/** No folder knows its names, so this searches from the root, level by level. The result is by `objectOf`. */
async function pathsOf(system: System, wanted: readonly Capability[]): Promise<Map<string, string>> {
  const missing = new Set(wanted.map(objectOf))
  const { capability: root } = system.directory
  const paths = new Map([[objectOf(root), '/']])
  const folders = [{ path: '', capability: root }]
  missing.delete(objectOf(root))
  let namesLeft = namesSearchedMax
  for (const { path, capability } of folders) {
    if (missing.size === 0 || namesLeft <= 0) break
    try {
      for await (const row of system.openDirectory(capability).list('/', { capabilities: true })) {
        if (namesLeft-- <= 0) break
        const [below] = row.capabilities ?? []
        if (below === undefined || paths.has(objectOf(below))) continue
        if (!missing.delete(objectOf(below)) && !row.isDirectory) continue
        paths.set(objectOf(below), `${path}/${row.name}`)
        // Another server, such as that of an exported folder, may be away.
        if (Capability.portOf(below) === Capability.portOf(root))
          folders.push({ path: `${path}/${row.name}`, capability: below })
      }
    } catch (error) {
      if (!isRefusal(error)) throw error
    }
  }
  return paths
}
