/** `connect` returns a thin client that only forwards. Its first call loads the code and opens the database. */
import { CardumenError, invalidOption, withLastError } from '../../../base/cardumen-error.ts'
import { Lazy } from '../../../base/lazy.ts'
import { functionsByName } from '../../../base/logged.ts'
import { checkRelease } from '../../../base/name.ts'
import { checkFlag, checkOptionNames } from '../../../base/option-checks.ts'
import { isPostgresAddress } from '../../../engines/engine-address.ts'
import { type Password, sharePassword } from '../../../engines/shared-password.ts'
import type { Engine } from '../../../platform/engine.ts'
import { keyOfText } from '../../../work/model/run-keys.ts'
import type { RemoteTarget } from '../../../work/model/start-target.ts'
import type { PublishOptions, Topic } from '../../../coordination/topics/interface.ts'
import type { MessageDefinition } from '../../../work/message-definition.ts'
import type { RunCallOptions, RunHandle, Runs, SendOptions, StartedRun } from '../../../work/run-types.ts'
import { startableOf, workClient } from '../../../work/functions/client.ts'
import { isWork, type Work, type WorkClient } from '../../../work/functions/interface.ts'
import type { ThinClient } from '../../thin-client.ts'
import { clientIdleMs, SuspensionDelay } from './suspension-delay.ts'
import { checkedKey } from '../../../platform/encryption.ts'

/** The options of `connect`. */
export interface ConnectOptions {
  /** The URL of the system's PostgreSQL database, as for `join`. Default: `CARDUMEN_ENGINE`. */
  readonly engine?: string | undefined
  /**
   * Replaces the password in the URL. A function is called for each new connection, so it can return short-lived
   * tokens.
   */
  readonly password?: Password | undefined
  /** As for `join`. Default: `CARDUMEN_ENCRYPTION_KEY`, else the text of the file `CARDUMEN_ENCRYPTION_KEY_FILE`. */
  readonly encryptionKey?: string | undefined
  /** With false, calls fail with `system-absent` while there is no system. Default: true, unless `CARDUMEN_CREATE` is `no`. */
  readonly create?: boolean | undefined
  /** As for `join`. It applies to runs of modules. Default: `CARDUMEN_RELEASE`. */
  readonly release?: string | undefined
  /**
   * The platform's function that keeps the process from being suspended, such as `waitUntil` of `@vercel/functions`. It
   * gets a promise that resolves when the idle connections are closed, or a later call has taken over.
   */
  readonly waitUntil?: ((promise: Promise<void>) => unknown) | undefined
}

/** Starts and steers runs, and publishes, without being a member. It holds nothing that others wait for, so it may be frozen or dropped. */
export interface ThinSystem extends AsyncDisposable {
  /** Starts runs of a work, which any member that serves it executes. */
  open<Functions extends Work>(work: Functions): WorkClient<Functions>
  /** Starts runs of a module, whose file must be here. A call of one of its functions starts a run and waits for it. */
  import<Module>(module: string | { readonly href: string }): WorkClient<Module>
  /** The runs of durable functions, whichever process has started them. */
  readonly runs: Runs
  /**
   * Resolves when the message is on disk. A member then appends it to the topic.
   * @throws CardumenError `input-refused`, `too-large`, `transaction-refused`, `timed-out`, `cancelled`, `disk-full`.
   */
  publish<Input>(topic: Topic<Input, unknown>, message: NoInfer<Input>, options?: PublishOptions): Promise<void>
  /** Closes the connections. A process can exit without it. */
  close(): Promise<void>
}

/**
 * Returns a thin client at once. Its first call opens the database, and creates the system if there is none yet.
 * @throws CardumenError `option-invalid`, `name-invalid`. A missing URL fails only the calls, so that a build needs none.
 */
export function connect(options: ConnectOptions = {}): ThinSystem {
  checkOptionNames('connect', options, ['engine', 'password', 'encryptionKey', 'create', 'release', 'waitUntil'])
  checkFlag('create', options.create)
  const { release = process.env['CARDUMEN_RELEASE'] || undefined } = options
  if (release !== undefined) checkRelease('release', release)
  if (options.engine !== undefined) checkedAddress(options.engine)
  const password = sharePassword(options.password)
  const { encryptionKey, create: creates, waitUntil } = options
  if (encryptionKey !== undefined) checkedKey('encryptionKey', encryptionKey)
  if (waitUntil !== undefined && typeof waitUntil !== 'function')
    throw invalidOption('waitUntil', waitUntil, 'a function')
  const delay = waitUntil && new SuspensionDelay(waitUntil)
  const idleClosing = { afterMs: clientIdleMs, onIdle: () => delay?.onIdle() }
  let current: ThinClient | undefined
  let database: Pick<Engine, 'lastError'> | undefined
  const opening = new Lazy(async () => {
    const address = checkedAddress(options.engine ?? process.env['CARDUMEN_ENGINE'])
    const { openClient } = await import('./open-client.ts')
    const onOpening = (given: typeof database): void => {
      database = given
    }
    current = await openClient({ address, password, creates, idleClosing, onOpening, release, encryptionKey })
    return current
  })
  let isClosed = false
  const opened: Opened = async (limits) => {
    if (isClosed) throw new CardumenError('closed', 'This client was closed.')
    delay?.onCall()
    // A failed member would exit and be restarted. A client's process lives on, so it opens the database again. That is
    // safe, because a client holds nothing in the old state.
    if (current?.hasFailed === true) {
      current = undefined
      opening.reset()
    }
    return await within(opening.get(), () => database?.lastError, limits)
  }
  const starter = {
    start: async (target: RemoteTarget, args: readonly unknown[]): Promise<StartedRun> =>
      await (await opened(target.options)).runs.start(target, args),
  }
  const close = async (): Promise<void> => {
    isClosed = true
    try {
      await (await opening.started?.catch(() => undefined))?.close()
    } finally {
      delay?.close()
    }
  }
  return {
    open(work) {
      if (!isWork(work)) throw invalidOption('The argument of open', 'not valid', 'a result of defineWork')
      return workClient(starter, work) as never
    },
    import(module) {
      const url = typeof module === 'string' ? module : module.href
      if (!/^([a-z][a-z0-9+.-]*:|\/)/i.test(url))
        throw invalidOption('The module', `"${url}"`, "a URL, such as new URL('./job.ts', import.meta.url)")
      return functionsByName(`remote module ${url}`, (functionName) =>
        startableOf(starter, { url, functionName, options: {} }),
      ) as never
    },
    runs: {
      get: (key) => handleOf(key, opened) as RunHandle<never>,
      cancel: async (runs, given) => await (await opened(given)).runs.cancel(runs, given),
      delete: async (runs, given) => await (await opened(given)).runs.delete(runs, given),
      erase: async (runs, given) => await (await opened(given)).runs.erase(runs, given),
      completeToken: async (token, value, given) => await (await opened(given)).runs.completeToken(token, value, given),
      async *search(search) {
        yield* (await opened(search)).runs.search(search)
      },
      async *list(filter) {
        yield* (await opened(filter)).runs.list(filter)
      },
    },
    publish: async (topic, message, given) => await (await opened(given)).publish(topic, message, given),
    close,
    [Symbol.asyncDispose]: close,
  }
}

type Opened = (limits: RunCallOptions | undefined) => Promise<ThinClient>

function handleOf(key: string, opened: Opened): RunHandle {
  const run = async (limits: RunCallOptions | undefined): Promise<RunHandle> => (await opened(limits)).runs.get(key)
  return {
    get key() {
      return keyOfText(key)
    },
    result: async (options) => await (await run(options)).result(options),
    send: async (message: string | MessageDefinition, value?: unknown, options?: SendOptions) =>
      await (await run(options)).send(message as string, value, options),
    cancel: async (options) => await (await run(options)).cancel(options),
    retry: async (options) => await (await run(options)).retry(options),
    retryUndos: async (options) => await (await run(options)).retryUndos(options),
    waiveUndos: async (options) => await (await run(options)).waiveUndos(options),
    unpin: async (options) => await (await run(options)).unpin(options),
    runNow: async (options) => await (await run(options)).runNow(options),
    fork: async (step, options) => await (await run(options)).fork(step, options),
    describe: async (options) => await (await run(options)).describe(options),
    async *events(options) {
      yield* (await run(options)).events<never>(options)
    },
    async *logs(options) {
      yield* (await run(options)).logs(options)
    },
    async *watch(options) {
      yield* (await run(options)).watch<never>(options)
    },
  }
}

/** Waits for the database to open, within the caller's limits. Waiting calls continue in the order of their arrival. */
function within(
  opening: Promise<ThinClient>,
  lastError: () => CardumenError | undefined,
  { signal, timeoutMs = Infinity }: RunCallOptions = {},
): Promise<ThinClient> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void =>
      reject(new CardumenError('cancelled', 'The caller stopped waiting.', { cause: signal?.reason }))
    const onLate = (): void =>
      reject(
        withLastError(new CardumenError('timed-out', `The database was not open within ${timeoutMs} ms.`), lastError()),
      )
    const timer = timeoutMs >= 0 && timeoutMs < 2 ** 31 ? setTimeout(onLate, timeoutMs) : undefined
    if (signal?.aborted === true) onAbort()
    signal?.addEventListener?.('abort', onAbort)
    void opening.then(resolve, reject).finally(() => {
      clearTimeout(timer)
      signal?.removeEventListener?.('abort', onAbort)
    })
  })
}

/** The message leaves out the value, which may have a password. */
function checkedAddress(address: unknown): string {
  if (isPostgresAddress(address)) return address
  throw new CardumenError(
    'option-invalid',
    'A client needs the URL of a PostgreSQL database, which begins with postgres://.',
    {
      hint: 'Pass it as connect({ engine }), or set CARDUMEN_ENGINE. With another engine, use join().',
    },
  )
}
