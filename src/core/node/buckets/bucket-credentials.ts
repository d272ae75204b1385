/**
 * The credentials for a bucket, from the variables that Amazon's tools read: keys, a web identity (Kubernetes), or the
 * endpoint of a container (ECS, EKS Pod Identity). Keys in `CARDUMEN_CONTENTS_*` have priority over all of these. No
 * address is contacted unless a variable calls for it.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { CardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import { Lazy } from '../../../base/lazy.ts'
import { attempt, messageOf } from '../../../base/thrown.ts'
import { readCredentialFile } from '../../../os/text-decoding.ts'
import { awsEndpoint } from './bucket-address.ts'
import { elementOf, exchange, type Request } from './bucket-exchange.ts'
import { realDateMs } from '../../../os/own-reading.ts'

/** Temporary credentials are replaced this long before they expire. */
const renewalMs = 300_000
/** A request that has valid credentials waits this long for newer ones. */
const renewalWaitMs = 2_000
const renewalPauseMs = 10_000
/** The prefix of the keys for a bucket at another provider, in a program that needs `AWS_*` for Amazon. */
const ownPrefix = 'CARDUMEN_CONTENTS_'
/** What `AWS_CONTAINER_CREDENTIALS_RELATIVE_URI` is relative to. */
const containerOrigin = 'http://169.254.170.2'
const containerHosts = ['169.254.170.2', '169.254.170.23', '[fd00:ec2::23]', 'localhost', '[::1]']

export interface Credentials {
  readonly id: string
  readonly secret: string
  readonly token: string | undefined
  readonly expiresMs: number
}

/**
 * @param refused - credentials that the server has called expired, whatever this machine's clock says.
 * @throws CardumenError `store-failed`, `cancelled`.
 */
export type CredentialSource = (refused?: Credentials) => Promise<Credentials>

/** Credentials are used until they expire, even if their renewal fails. */
export function credentialsFrom(
  variables: NodeJS.ProcessEnv,
  region: string,
  signal: AbortSignal | undefined,
): CredentialSource {
  let known: Credentials | undefined
  let renewedMs = 0
  const loading = new Lazy(async () => {
    known = await load(variables, region, { signal })
    loading.reset()
    return known
  })
  const renew = async (): Promise<void> => {
    known = await load(variables, region, { signal, isRetried: false })
  }
  return async (refused) => {
    if (known === undefined || known === refused || known.expiresMs <= realDateMs()) return await loading.get()
    if (known.expiresMs - realDateMs() < renewalMs && Math.abs(realDateMs() - renewedMs) >= renewalPauseMs) {
      renewedMs = realDateMs()
      const waitMs = Math.min(renewalWaitMs, (known.expiresMs - renewedMs) / 2)
      await Promise.race([
        renew().catch(recoverWith(undefined, 'store-failed', 'cancelled', 'timed-out', 'option-invalid')),
        delay(waitMs, undefined, { ref: false }),
      ])
    }
    return known
  }
}

/**
 * The request has the container's token and its answer has keys, so plain HTTP must not leave the machine. Amazon's SDK
 * allows the same hosts.
 */
export function isContainerEndpoint({ protocol, hostname }: URL): boolean {
  const isLocal = containerHosts.includes(hostname) || /^127(\.\d+){3}$/.test(hostname)
  return protocol === 'https:' || (protocol === 'http:' && isLocal)
}

async function load(
  variables: NodeJS.ProcessEnv,
  region: string,
  options: Pick<Request, 'signal' | 'isRetried'>,
): Promise<Credentials> {
  const valueOf = (name: string): string | undefined => variables[name]?.trim() || undefined
  const hasOwnKeys = ['ACCESS_KEY_ID', 'SECRET_ACCESS_KEY'].some((name) => valueOf(ownPrefix + name) !== undefined)
  const variable = (name: string): string | undefined => valueOf((hasOwnKeys ? ownPrefix : 'AWS_') + name)
  const id = variable('ACCESS_KEY_ID')
  const secret = variable('SECRET_ACCESS_KEY')
  if (id !== undefined && secret !== undefined)
    return { id, secret, token: variable('SESSION_TOKEN'), expiresMs: Number.POSITIVE_INFINITY }
  if (hasOwnKeys) throw unavailable(`${ownPrefix}ACCESS_KEY_ID and ${ownPrefix}SECRET_ACCESS_KEY are not both set`)

  const identityFile = variable('WEB_IDENTITY_TOKEN_FILE')
  const role = variable('ROLE_ARN')
  if (identityFile !== undefined && role !== undefined) {
    const form = new URLSearchParams({
      Action: 'AssumeRoleWithWebIdentity',
      Version: '2011-06-15',
      RoleArn: role,
      RoleSessionName: variable('ROLE_SESSION_NAME') ?? 'cardumen',
      WebIdentityToken: tokenIn(identityFile),
    })
    const address = variable('ENDPOINT_URL_STS') ?? variable('ENDPOINT_URL') ?? awsEndpoint('sts', region)
    const headers = () => ({ 'content-type': 'application/x-www-form-urlencoded' })
    const body = await ask(urlOf(address), { method: 'POST', headers, body: Buffer.from(form.toString()), ...options })
    return temporary((name) => elementOf(body, name === 'Token' ? 'SessionToken' : name))
  }

  const relative = variable('CONTAINER_CREDENTIALS_RELATIVE_URI')
  const address = relative === undefined ? variable('CONTAINER_CREDENTIALS_FULL_URI') : containerOrigin + relative
  if (address === undefined) throw unavailable('AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not both set')
  const url = urlOf(address)
  if (!isContainerEndpoint(url))
    throw unavailable(`the container's endpoint, ${url.origin}, must use HTTPS, loopback, or the address of ECS or EKS`)
  const tokenFile = variable('CONTAINER_AUTHORIZATION_TOKEN_FILE')
  const authorization = tokenFile === undefined ? variable('CONTAINER_AUTHORIZATION_TOKEN') : tokenIn(tokenFile)
  const headers = () => (authorization === undefined ? {} : { authorization })
  const body = await ask(url, { method: 'GET', headers, ...options })
  const fields = attempt(() => JSON.parse(body.toString()) as Record<string, unknown> | null)
  return temporary((name) => fields?.[name])
}

function urlOf(address: string): URL {
  const url = URL.parse(address)
  if (url === null) throw unavailable('the address of their source is not a URL')
  return url
}

async function ask(url: URL, request: Omit<Request, 'label' | 'url'>): Promise<Buffer> {
  const { error, body } = await exchange({ ...request, url, label: 'The source of credentials for the bucket' })
  if (error !== undefined) throw unavailable(`${url.origin} answered with ${error}`)
  return body
}

function temporary(field: (name: string) => unknown): Credentials {
  const [id, secret, token, expiration] = ['AccessKeyId', 'SecretAccessKey', 'Token', 'Expiration'].map(field)
  const expiresMs = Date.parse(String(expiration))
  if (typeof id !== 'string' || typeof secret !== 'string' || typeof token !== 'string' || Number.isNaN(expiresMs))
    throw unavailable('the answer of their source is malformed')
  return { id, secret, token, expiresMs }
}

function tokenIn(path: string): string {
  try {
    return readCredentialFile(path).trim()
  } catch (error) {
    throw unavailable(messageOf(error))
  }
}

function unavailable(reason: string): CardumenError {
  return new CardumenError('store-failed', `This process has no credentials for the bucket: ${reason}.`, {
    hint: 'Give every member, daemon and command the AWS_* variables for it.',
  })
}
