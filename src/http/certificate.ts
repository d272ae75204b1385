/**
 * The certificate and key of a listener. Files are watched, so that a renewed certificate is used without a restart.
 *
 * A renewal replaces two files, one after the other. So a pair that does not work leaves the one before in use.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { stat } from 'node:fs/promises'
import process from 'node:process'
import { setTimeout as delay } from 'node:timers/promises'
import { createSecureContext } from 'node:tls'
import { CardumenError } from '../base/cardumen-error.ts'
import { messageOf } from '../base/thrown.ts'
import { readText } from '../admin/text-file.ts'

const pemBytesMax = 1_024 * 1_024
const lookEveryMs = 1_000

/** The certificate and key with which a listener speaks HTTPS. */
export interface TlsOptions {
  /** Serves HTTPS with this certificate, followed by its chain: PEM, or the path of a PEM file, which may be renewed. */
  readonly cert?: string | Uint8Array | undefined
  /** The private key of `cert`, without a passphrase: PEM, or the path of a PEM file. */
  readonly key?: string | Uint8Array | undefined
}

/** Both as PEM. */
interface Pair {
  readonly cert: string
  readonly key: string
}

export interface Certificate {
  readonly pair: Pair
  /** Calls `onRenewed` with each later pair that works, until the signal aborts. */
  watch(onRenewed: (pair: Pair) => void, signal: AbortSignal): Promise<void>
}

/** Undefined without `cert` and `key`. @throws CardumenError `option-invalid`. */
export async function loadCertificate({ cert, key }: TlsOptions): Promise<Certificate | undefined> {
  if (cert === undefined && key === undefined) return undefined
  const sources = { cert: sourceOf('cert', cert), key: sourceOf('key', key) }
  const stampOfFiles = async (): Promise<string> => (await Promise.all([sources.cert, sources.key].map(stampOf))).join()
  let used = await stampOfFiles()
  return {
    pair: await pairOf(sources),
    async watch(onRenewed, signal) {
      for (let seen = used; await delay(lookEveryMs, true, { signal, ref: false }).catch(() => false);) {
        const before = seen
        seen = await stampOfFiles()
        // Files that have just changed may be in the middle of a renewal.
        if (seen === used || seen !== before) continue
        used = seen
        try {
          onRenewed(await pairOf(sources))
        } catch (error) {
          warn(`${messageOf(error)} The certificate that was loaded before stays in use.`)
        }
      }
    },
  }
}

interface Source {
  /** For messages. */
  readonly name: string
  readonly path?: string
  /** Also set for a file that can be read only once, such as a pipe. */
  text?: string
}

function sourceOf(option: keyof Pair, given: unknown): Source {
  const text = given instanceof Uint8Array ? Buffer.from(given).toString() : given
  if (typeof text !== 'string' || text === '')
    throw refusal(`TLS needs both "cert" and "key", each as PEM or the path of a PEM file; "${option}" is neither.`)
  // A key that is damaged, or only in base64, must not be taken for a path, which an error would repeat.
  const isPath = text === given && !/\n|-----|^(?:LS0t|M[A-Z])[\da-zA-Z+/=]{60,}$/.test(text)
  return isPath ? { name: text, path: text } : { name: `The option "${option}"`, text }
}

/** It differs after every change, also after that of a symbolic link on the path. */
async function stampOf({ path, text }: Source): Promise<string> {
  const file = path === undefined || text !== undefined ? undefined : await stat(path).catch(() => undefined)
  return file?.isFile() === true ? `${file.ino} ${file.size} ${file.ctimeMs}` : ''
}

async function textOf(source: Source): Promise<string> {
  if (source.text !== undefined) return source.text
  const text = await readText(source.path ?? '', pemBytesMax)
  if ((await stampOf(source)) === '') source.text = text
  return text
}

async function pairOf(sources: Readonly<Record<keyof Pair, Source>>): Promise<Pair> {
  const pair = { cert: await textOf(sources.cert), key: await textOf(sources.key) }
  const [certName, keyName] = [sources.cert.name, sources.key.name]
  const certificate = parsed(() => new X509Certificate(pair.cert), `${certName} does not contain a certificate in PEM.`)
  if (/^(?:-----BEGIN |Proc-Type: 4,)ENCRYPTED/m.test(pair.key))
    throw refusal(`${keyName} is protected by a passphrase; remove that with "openssl pkey".`)
  const key = parsed(() => createPrivateKey(pair.key), `${keyName} does not contain a private key in PEM.`)
  if (!certificate.checkPrivateKey(key))
    throw refusal(`${keyName} is not the key of the first certificate in ${sources.cert.path ?? '"cert"'}.`)
  try {
    createSecureContext(pair)
  } catch (cause) {
    throw refusal(`${certName} cannot be used for TLS: ${messageOf(cause)}.`, cause)
  }
  const { validFromDate: from, validToDate: until } = certificate
  if (Date.now() < from.getTime() || Date.now() > until.getTime())
    warn(`${certName} is valid from ${from.toISOString()} to ${until.toISOString()}, so clients refuse it now.`)
  return pair
}

function parsed<Result>(parse: () => Result, message: string): Result {
  try {
    return parse()
  } catch (cause) {
    throw refusal(message, cause)
  }
}

function refusal(message: string, cause?: unknown): CardumenError {
  return new CardumenError('option-invalid', message, { cause })
}

function warn(message: string): void {
  process.emitWarning(message, { type: 'CardumenWarning' })
}
