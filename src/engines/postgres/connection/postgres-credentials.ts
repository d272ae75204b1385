/**
 * The password and the TLS files of each new connection. Both may be renewed while a process runs.
 *
 * The files are read again, as in libpq. A renewal is seldom atomic, so the last good contents serve while a file is
 * missing, is half written, does not parse or does not match its key.
 *
 * A process cannot be given another URL, and passes its own on to what it starts. So a repeated `cardumen join` writes a
 * `Renewal` into the state folder, which names the passwords that it has replaced. Any other password is used as it is.
 */
import { isDeepStrictEqual } from 'node:util'
import { warnOnce } from '../../../base/option-checks.ts'
import { attempt, messageOf } from '../../../base/thrown.ts'
import { LastGood } from '../../../os/last-good.ts'
import type { PostgresAddress } from './postgres-address.ts'
import { privateTextOf } from './password-file.ts'
import { checkWhole, readTls, type Tls, type TlsSource } from './tls-files.ts'

type Config = PostgresAddress['config']
export type Credentials = Pick<Config, 'password' | 'tls'>

export interface Renewal {
  /** The `loginId` of the newest URL, and those of the earlier ones. */
  readonly loginId: string
  readonly replaced: readonly string[]
  readonly password?: string | undefined
  readonly passphrase?: string | undefined
}

/** Shared by the pools of an address on one thread. */
const lastGood = new WeakMap<Config, Tls>()
const renewals = new LastGood<Renewal>()
const withDefaultIdentity = new WeakSet<Config>()

export function readRenewal(path: string): Renewal | undefined {
  return renewals.of(
    path,
    attempt(() => privateTextOf(path)),
    (text) => {
      const renewal = attempt(() => JSON.parse(text) as Renewal | null)
      return Array.isArray(renewal?.replaced) ? renewal : undefined
    },
  )
}

/**
 * libpq always sends its default certificate. A server refuses one that it does not trust even where it needs none, so
 * here it is sent only once the server has demanded one.
 * @returns whether a login with `sent` is worth repeating.
 */
export function adoptDefaultIdentity(address: PostgresAddress, sent: Tls): boolean {
  if (address.config.tlsSource.defaultIdentity === undefined || sent.cert !== undefined) return false
  withDefaultIdentity.add(address.config)
  return currentCredentials(address).tls.cert !== undefined
}

/** Whether the URL has a password that `cardumen join` has stored, now or earlier. All those lead to the newest. */
export function isRenewable({ loginId, renewalFile }: Pick<PostgresAddress, 'loginId' | 'renewalFile'>): boolean {
  const renewal = renewalFile === undefined ? undefined : readRenewal(renewalFile)
  return loginId !== undefined && renewal !== undefined && [renewal.loginId, ...renewal.replaced].includes(loginId)
}

export function currentCredentials({ config, loginId, renewalFile }: PostgresAddress): Credentials {
  const renewal = renewalFile === undefined ? undefined : readRenewal(renewalFile)
  if (loginId === undefined || !renewal?.replaced.includes(loginId))
    return { password: config.password, tls: currentTls(config, config.tlsSource) }
  const { password = process.env['PGPASSWORD'] || undefined, passphrase = config.tlsSource.passphrase } = renewal
  return { password, tls: currentTls(config, { ...config.tlsSource, passphrase }) }
}

function currentTls(config: Config, given: TlsSource): Tls {
  const source = withDefaultIdentity.has(config)
    ? { ...given, files: { ...given.files, ...given.defaultIdentity } }
    : given
  const last = lastGood.get(config) ?? config.tls
  try {
    const tls = readTls(source, (_, error) => {
      throw error
    })
    if (isDeepStrictEqual(tls, last)) return last
    checkWhole(tls)
    lastGood.set(config, tls)
    return tls
  } catch (error) {
    warnOnce(
      'CARDUMEN_URL_PARAMETER',
      `The TLS files for PostgreSQL cannot be used (${messageOf(error)}), so new connections use their earlier contents.`,
      () => `Check ${Object.values(source.files).filter(Boolean).join(', ')}.`,
    )
    return last
  }
}
