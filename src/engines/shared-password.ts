/**
 * The option `password`, for PostgreSQL. A function runs only on the thread that gave it, but the threads of leases and jobs connect too.
 *
 * They ask for a token through shared memory, which passes to any thread as plain data. That memory keeps the last token,
 * so a thread can connect while the function's own thread is busy, for as long as the server accepts that token.
 */
import { CardumenError } from '../base/cardumen-error.ts'
import { messageOf } from '../base/thrown.ts'

/** The password for PostgreSQL. A function is called for each new connection, so it can return short-lived tokens. */
export type Password = string | (() => string | Promise<string>)

/** Stands for a function on every thread: three numbers, and then the last answer as JSON. */
export type SharedPassword = Int32Array<SharedArrayBuffer>

/** If the last call has failed, `token` is from an earlier one. */
interface Answer {
  readonly token?: string | undefined
  readonly failure?: string
}

/** `version` is odd while an answer is being written. */
const at = { questions: 0, version: 1, sizeBytes: 2 }
const headBytes = 12
/** PostgreSQL accepts no longer token. */
const tokenBytesMax = 65_535
const failureCharactersMax = 500
const answerBytesMax = tokenBytesMax + 8 * failureCharactersMax + 1
/** After this time without an answer, the last token is tried. */
const answerMsMax = 250

const functions = new WeakMap<SharedPassword, () => unknown>()
/** A function is served for as long as its thread has an engine or a member that refers to it. */
const unused = new FinalizationRegistry<SharedPassword>((memory) => Atomics.notify(memory, at.questions))

/** An empty text counts as none. @throws CardumenError `option-invalid`, whose message leaves out the value. */
export function sharePassword(given: Password | SharedPassword | undefined): string | SharedPassword | undefined {
  if (given === undefined || typeof given === 'string' || given instanceof Int32Array) return given || undefined
  if (typeof given !== 'function')
    throw new CardumenError('option-invalid', 'The option password must be a string, or a function that returns one.')
  const shared = new Int32Array(new SharedArrayBuffer(headBytes + answerBytesMax))
  const memory = new Int32Array(shared.buffer)
  functions.set(shared, given)
  unused.register(shared, memory)
  void serve(new WeakRef(shared), memory)
  return shared
}

/**
 * Asks the function. If that runs on another thread, and fails or is late, the answer has the last token and a failure.
 * @param refused - a token that is not worth trying again: the wait then goes on until `signal` aborts.
 */
export async function askForToken(shared: SharedPassword, signal: AbortSignal, refused?: string): Promise<Answer> {
  if (functions.has(shared)) {
    const answer = await call(shared)
    return answer.failure === undefined ? answer : { failure: answer.failure }
  }
  return await askThread(shared, (token) => signal.aborted || (token !== undefined && token !== refused))
}

/** A new token if the function gives one at once, or else the last. */
export async function currentToken(shared: SharedPassword): Promise<string | undefined> {
  // The wait for shared memory keeps no process alive.
  using _alive = setInterval(() => undefined, answerMsMax)
  return (await askThread(shared, () => true)).token
}

export const noAnswer = 'has not answered in time'

async function askThread(shared: SharedPassword, isEnough: (last: string | undefined) => boolean): Promise<Answer> {
  const before = Atomics.load(shared, at.version)
  Atomics.add(shared, at.questions, 1)
  Atomics.notify(shared, at.questions)
  for (let version = before; ;) {
    await Atomics.waitAsync(shared, at.version, version, answerMsMax).value
    version = Atomics.load(shared, at.version)
    const answer = read(shared)
    if (answer !== undefined && version !== before) return answer
    if (isEnough(answer?.token)) return { token: answer?.token, failure: noAnswer }
  }
}

async function serve(reference: WeakRef<SharedPassword>, memory: SharedPassword): Promise<void> {
  // A variable of this function would keep the password from being collected.
  const answer = (): boolean => {
    const shared = reference.deref()
    if (shared !== undefined) void call(shared)
    return shared !== undefined
  }
  let questions = 0
  do {
    await Atomics.waitAsync(memory, at.questions, questions).value
    questions = Atomics.load(memory, at.questions)
  } while (answer())
}

/** Only the message of an error is kept, since the errors of HTTP clients carry the request with its credentials. */
async function call(shared: SharedPassword): Promise<Answer> {
  const failed = (failure: string): Answer => {
    const token = read(shared)?.token
    return { token, failure: (token ? failure.replaceAll(token, '…') : failure).slice(0, failureCharactersMax) }
  }
  let answer: Answer
  try {
    const token = await functions.get(shared)?.()
    if (typeof token !== 'string') answer = failed(`has returned a value of type ${typeof token}, not a string`)
    else if (token === '') answer = failed('has returned an empty string')
    else if (Buffer.byteLength(JSON.stringify(token)) > tokenBytesMax) answer = failed('has returned over 64 KiB')
    else answer = { token }
  } catch (error) {
    answer = failed(`has failed: ${messageOf(error)}`)
  }
  Atomics.add(shared, at.version, 1)
  Atomics.store(shared, at.sizeBytes, Buffer.from(shared.buffer, headBytes).write(JSON.stringify(answer)))
  Atomics.add(shared, at.version, 1)
  Atomics.notify(shared, at.version)
  return answer
}

/** Undefined if an answer is being written. */
function read(shared: SharedPassword): Answer | undefined {
  const version = Atomics.load(shared, at.version)
  const text = Buffer.from(shared.buffer, headBytes, Atomics.load(shared, at.sizeBytes)).toString()
  return version % 2 === 0 && version === Atomics.load(shared, at.version)
    ? (JSON.parse(text || '{}') as Answer)
    : undefined
}
