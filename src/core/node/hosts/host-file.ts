/**
 * `host.json` in the state folder: what makes this machine a host of a system on several machines.
 *
 * `cardumen init` and `cardumen join` write it. It holds the host's key and its password for the engine, but never the
 * authority's key.
 */
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { unknownSettings, warnOnce } from '../../../base/option-checks.ts'
import type { EtcdAccess } from '../../../engines/etcd/etcd-address.ts'
import { objectOf, optional, text, truth, wholeNumber } from '../../../kernel/schemas.ts'
import { LastGood } from '../../../os/last-good.ts'
import { checkedJson } from '../local/checked-json.ts'
import { readPrivateFile, writePrivateFile } from '../local/private-file.ts'
import { hostFilePath, isPostgresFolder, needsNoEnrolment } from '../local/state-folder.ts'

export const hostFormat = 1
const addressPollMs = 2_000

/** Both ends are included. */
export interface PortRange {
  readonly first: number
  readonly last: number
}

export interface HostFile {
  readonly format: number
  readonly systemId: string
  /** Random, and never used again; the common name of the host's certificate. */
  readonly id: string
  /** Unique in the system. */
  readonly name: string
  readonly site?: string | undefined
  /** The IP address or DNS name at which other hosts reach this one. */
  readonly address: string
  /** True once the address has led to an interface of this machine, so it is not that of a router. */
  readonly isAddressOwn?: boolean | undefined
  /** Where members listen. Default: any free port. */
  readonly ports?: PortRange | undefined
  readonly engine: EtcdAccess
  /** The certificate of the system's authority. Certificates and keys are in PEM format. */
  readonly authority: string
  readonly certificate: string
  readonly key: string
}

/** What a host chooses for itself, and what the system gives it. */
export type HostLocation = Pick<HostFile, 'name' | 'site' | 'address' | 'isAddressOwn' | 'ports'>
export type HostCredentials = Omit<HostFile, keyof HostLocation>

const word = text(4_096)
const pem = text(1_048_576)
const port = wholeNumber(65_535)
const hostFileSchema = objectOf({
  format: wholeNumber(),
  systemId: word,
  id: word,
  name: word,
  site: optional(word),
  address: word,
  isAddressOwn: optional(truth()),
  ports: optional(objectOf({ first: port, last: port })),
  engine: objectOf({ address: word, ca: optional(pem), user: optional(word), password: optional(word) }),
  authority: pem,
  certificate: pem,
  key: pem,
})

const lastGood = new LastGood<string>()

/**
 * Undefined if the state folder is not enrolled.
 * @throws CardumenError `state-newer`, `state-damaged`, `state-unwritable`.
 */
export function readHostFile(stateFolder: string): HostFile | undefined {
  const path = hostFilePath(stateFolder)
  const json = readPrivateFile(path)
  const good = lastGood.of(path, json, (each) => (checkedJson(hostFileSchema, each) === undefined ? undefined : each))
  if (json === undefined) return undefined
  const host = parseHostFile(good ?? json, path)
  // The schema returns all of its fields and no others.
  const given = JSON.parse(good ?? json) as HostFile
  const ignored = [
    ...unknownSettings(path, given, Object.keys(host)),
    ...unknownSettings(`"engine" of ${path}`, given.engine, Object.keys(host.engine)),
  ]
  // The file is stored state, which must open whatever release wrote it.
  for (const text of ignored) warnOnce('CARDUMEN_UNKNOWN_OPTION', text, () => 'Correct or remove it.')
  return host
}

/** Like `readHostFile`, but throws `system-absent` if the state folder is not enrolled, and `option-invalid` with PostgreSQL. */
export function enrolledHost(stateFolder: string): HostFile {
  if (isPostgresFolder(stateFolder)) throw needsNoEnrolment()
  const host = readHostFile(stateFolder)
  if (host !== undefined) return host
  throw new CardumenError('system-absent', `${stateFolder} is not enrolled in a system of several machines.`, {
    hint: 'Set CARDUMEN_ENGINE to the URL of a PostgreSQL database. With etcd, create a system with "cardumen init", or join one with "cardumen join TOKEN".',
  })
}

export function parseHostFile(json: string, source: string): HostFile {
  const format = checkedJson(objectOf({ format: wholeNumber() }), json)?.format ?? hostFormat
  if (format > hostFormat)
    throw new CardumenError('state-newer', `${source} has format ${format}; this version reads format ${hostFormat}.`)
  const host = checkedJson(hostFileSchema, json)
  if (host !== undefined) return host
  throw new CardumenError('state-damaged', `${source} is not a valid host file.`, {
    hint: 'Remove it, expel this host on another one with "cardumen host expel", and join with a new token.',
  })
}

/** @throws CardumenError `state-unwritable`. */
export function writeHostFile(stateFolder: string, host: HostFile): void {
  writePrivateFile(hostFilePath(stateFolder), `${JSON.stringify(host, undefined, 2)}\n`)
}

/** Calls `listener` soon after `host address` has changed the address from `known`, and after each further change. */
export function onAddressChanged(
  stateFolder: string,
  known: string,
  listener: (address: string) => Promise<void>,
): Disposable {
  let current = known
  let isBusy = false
  const look = async (): Promise<void> => {
    if (isBusy) return
    isBusy = true
    try {
      const address = readHostFile(stateFolder)?.address ?? current
      if (address !== current) await listener(address)
      current = address
    } catch (error) {
      // The next look tries again.
      if (!isCardumenError(error)) throw error
    }
    isBusy = false
  }
  return setInterval(() => void look(), addressPollMs).unref()
}
