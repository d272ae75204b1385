/**
 * Encrypts the inputs, details and parts of runs, and decrypts what a run store returns. The facts stay readable, since the
 * store chooses and finds runs by them. Only the line of an error is replaced.
 */
import { isCardumenError, restated } from '../../../base/cardumen-error.ts'
import { isErrorCode } from '../../../base/error-codes.ts'
import { mentioningStart } from '../../../platform/encryption.ts'
import { hasMention } from '../../../platform/run-mentions.ts'
import type {
  Claimed,
  PartWrite,
  RunEntry,
  RunPart,
  RunPut,
  RunStore,
  RunWrite,
  SearchedPiece,
} from '../../../platform/run-store.ts'
import { summaryFieldIn } from '../../../platform/step-summaries.ts'
import type { KeyRing } from './key-ring.ts'

const encryptedText = '[encrypted]'
const withoutMention = { mayMention: false }

/** @param mayMention - false if no value of the transaction mentions a capability. */
export function encryptedWrite(ring: KeyRing, write: RunWrite, mayMention: boolean): RunWrite {
  const { put, parts } = write
  return {
    ...write,
    put: put && encryptedPut(ring, put, mayMention),
    parts: parts?.map((part) => encryptedPart(ring, part, mayMention)),
  }
}

function encryptedPut(ring: KeyRing, { facts, details, input }: RunPut, mayMention: boolean): RunPut {
  const options = mayMention ? undefined : withoutMention
  return {
    facts: facts.failure === undefined ? facts : { ...facts, failure: withOnlyCode(facts.failure) },
    details: ring.encrypt(details, options),
    input: input && ring.encrypt(input, options),
  }
}

function encryptedPart(ring: KeyRing, part: PartWrite, mayMention: boolean): PartWrite {
  const { name, value } = part
  if (value === undefined) return part
  const readableEnd = summaryFieldIn(name, value, withOnlyCode)
  return { name, value: ring.encrypt(value, { mayMention: mayMention && hasMention(value), readableEnd }) }
}

/** What the SQL views show of the line of an error. */
function withOnlyCode(line: string): string {
  const [code = ''] = line.split(': ', 1)
  return isErrorCode(code) ? `${code}: ${encryptedText}` : encryptedText
}

/** A failure to decrypt the answer does not undo the request. */
export function throwAsExecuted(error: unknown): never {
  throw isCardumenError(error) ? restated(error, { executed: 'unknown' }) : error
}

export function encryptedRuns(store: RunStore, ring: KeyRing): RunStore {
  const clearRun = <Run extends RunEntry>(run: Run): Run => ({
    ...run,
    input: ring.decryptNow(run.input),
    details: ring.decryptNow(run.details),
  })
  const clearValue = <Row extends Pick<RunPart, 'value'>>(row: Row): Row => ({
    ...row,
    value: ring.decryptNow(row.value),
  })
  const clearRuns = (runs: readonly RunEntry[]): readonly RunEntry[] => runs.map(clearRun)
  const clearParts = <Part extends RunPart>(parts: readonly Part[]): readonly Part[] => parts.map(clearValue)
  const clearPiece = ({ found, next }: SearchedPiece): SearchedPiece => ({ found: found.map(clearValue), next })
  const clearClaim = (claimed: Claimed): Claimed => ({
    ...claimed,
    runs: claimed.runs.map((run) =>
      run.parts?.length ? { ...clearRun(run), parts: clearParts(run.parts) } : clearRun(run),
    ),
  })
  const searchBytes = store.searchBytes?.bind(store)
  return {
    async claim(offer) {
      const claimed = ring.decryptAll(await store.claim(offer), clearClaim)
      return claimed instanceof Promise ? await claimed.catch(throwAsExecuted) : claimed
    },
    read: async (keys) => await ring.decryptAll(await store.read(keys), clearRuns),
    parts: async (key, range) => await ring.decryptAll(await store.parts(key, range), clearParts),
    allParts: async (after, partsMax) => await ring.decryptAll(await store.allParts(after, partsMax), clearParts),
    find: async (filter, page) => await ring.decryptAll(await store.find(filter, page), clearRuns),
    ...(searchBytes && {
      searchBytes: async (table, needles, from) =>
        await ring.decryptAll(await searchBytes(table, [...needles, mentioningStart], from), clearPiece),
    }),
    count: store.count.bind(store),
    countClaimable: store.countClaimable.bind(store),
    removeExpired: store.removeExpired.bind(store),
    latestVersion: store.latestVersion.bind(store),
    queues: store.queues.bind(store),
    changeQueue: store.changeQueue.bind(store),
    endings: store.endings.bind(store),
    until: store.until.bind(store),
  }
}
