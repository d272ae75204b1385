/**
 * The contract of a runner: a member that executes durable runs.
 *
 * The engine alone says what is true of a run, so these operations are only short cuts. A caller that gets no answer
 * writes the run as ready and waits for its row. A runner has no name; its capability is in its row (`runners.ts`).
 */
import {
  checked,
  finiteNumber,
  listOf,
  objectOf,
  oneOf,
  optional,
  text,
  wholeNumber,
} from '../../../../kernel/schemas.ts'
import { defineService } from '../../../../kernel/service.ts'
import { isDigest } from '../../../../platform/content-files.ts'
import { keyBytesMax } from '../../../../platform/engine.ts'
import { traceContextCharactersMax } from '../../../../platform/tracer.ts'
import type { ContentReference, StoredValue } from '../../../contents/interface.ts'

/** Members look for durable runs once this is marked as in use (`inUseMark`). */
export const durableFeature = 'durable'
/** A module's row has this prefix and its identifier as the key. It is written only when the version changes. */
export const modulePrefix = 'durable/module/'
export const runsPerOfferMax = 512

const name = text(keyBytesMax)
const storedValue = checked('bytes or a reference to them', (value): value is StoredValue => {
  return value instanceof Uint8Array || isDigest((value as Partial<ContentReference> | undefined)?.digest)
})

const spec = objectOf({
  module: name,
  functionName: name,
  input: storedValue,
  startedAtMs: finiteNumber(),
  deadlineAtMs: optional(finiteNumber()),
  retentionMs: checked('a duration', (value): value is number => typeof value === 'number' && value >= 0),
  startId: optional(name),
  instance: optional(finiteNumber()),
  traceContext: optional(text(traceContextCharactersMax)),
})

export const Runner = defineService('runner', {
  /**
   * Creates a run that this member owns, and returns how many it owns now. Undefined if the key is in use, or the member
   * has no room or not the code.
   */
  start: { right: 'create', input: objectOf({ key: name, spec }), output: optional(wholeNumber()) },
  /** Answers when the run is no longer executed here: with its outcome, if it has just ended here. */
  outcome: {
    right: 'read',
    input: name,
    output: optional(
      objectOf({
        kind: oneOf('done', 'failed', 'cancelled'),
        atMs: finiteNumber(),
        value: storedValue,
        startId: optional(name),
      }),
    ),
  },
  /** Offers runs that are due or whose owner is gone. Returns how many this member took. */
  take: { right: 'create', input: listOf(name, runsPerOfferMax), output: wholeNumber() },
  /** Passes on a run, or a job of the caller's batch, that needs this member's code. Returns whether it took it. */
  takeOver: { right: 'create', input: name, output: checked('true or false', (value) => typeof value === 'boolean') },
})
