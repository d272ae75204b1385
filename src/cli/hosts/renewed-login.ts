/** Gives the password of a repeated `cardumen join URL` to the processes that run with an earlier one. */
import process from 'node:process'
import { usageError } from '../../admin/errors.ts'
import type { CardumenError } from '../../base/cardumen-error.ts'
import { attempt } from '../../base/thrown.ts'
import { parsePostgresAddress } from '../../engines/postgres/connection/postgres-address.ts'
import { readRenewal, type Renewal } from '../../engines/postgres/connection/postgres-credentials.ts'
import { Database } from '../../engines/postgres/connection/database.ts'
import { parametersOf } from '../../engines/postgres/connection/url-parameters.ts'
import { renewalPath } from '../../core/node/hosts/pooler-location.ts'
import { runningDaemons } from '../../core/node/local/daemon-records.ts'
import { writePrivateFile } from '../../core/node/local/private-file.ts'

/** Enough for a daemon that outlives ten years of daily renewals. */
const replacedLoginsMax = 4_096
const restart = 'restart them with "cardumen down" and "cardumen up".'

/** A member would log in with the successor of a replaced password, and so accept a URL that no longer works. */
export async function checkReplacedLogin(stateFolder: string, url: string): Promise<void> {
  const address = parsePostgresAddress(url)
  if (!readRenewal(renewalPath(stateFolder))?.replaced.includes(address.loginId ?? '')) return
  await using database = new Database(address, { role: 'join', connectionsMax: 1 })
  await database.query('select')
}

/** Stores nothing from the environment. */
export function storeLogin(stateFolder: string, url: string, earlierUrl = url): void {
  const { loginId = '' } = parsePostgresAddress(url)
  const { given } = parametersOf(url, process.env)
  const stored = readRenewal(renewalPath(stateFolder))
  const earlierId = attempt(() => parsePostgresAddress(earlierUrl).loginId)
  const earlier = new Set([...(stored?.replaced ?? []), stored?.loginId, earlierId])
  const renewal: Renewal = {
    loginId,
    replaced: [...earlier].filter((id): id is string => id !== undefined && id !== loginId).slice(-replacedLoginsMax),
    password: given.get('password') || undefined,
    passphrase: given.get('sslpassword') || undefined,
  }
  writePrivateFile(renewalPath(stateFolder), `${JSON.stringify(renewal)}\n`)
}

/** Says what the URL means for the daemons that are already running. */
export function effectOnDaemons(stateFolder: string, url: string, earlierUrl: string | undefined): string | undefined {
  const daemons = runningDaemons(stateFolder)
  if (daemons.length === 0) return undefined
  if (process.env['PGPASSWORD'] && !parametersOf(url, process.env).given.get('password'))
    return `Running members keep the PGPASSWORD that they were started with. If it has changed, ${restart}`
  if (url === earlierUrl) return undefined
  if (earlierUrl === undefined || daemons.some(({ nodePath }) => nodePath === undefined))
    return `Running members keep the password that they were started with. If it has changed, ${restart}`
  return 'Running members use the new password from their next connection on.'
}

/** The name of a state folder depends on all of the URL but its passwords. Undefined if the URLs name different systems. */
export function otherLoginOf(url: string, earlierUrl: string, earlierFolder: string): CardumenError | undefined {
  const [now, before] = [url, earlierUrl].map((each) => attempt(() => parametersOf(each, process.env).given))
  if (['host', 'port', 'dbname', 'schema'].some((name) => now?.get(name) !== before?.get(name))) return undefined
  return usageError(
    'This host has joined that system with another user or other parameters, and only the password can change in place.',
    `To renew TLS files, replace them at their present paths; that needs no restart. For any other change, run "cardumen host leave" and join again. The host then has a new state folder in place of ${earlierFolder}, so drain it first if it keeps files on its disk.`,
  )
}
