/**
 * Checks eventual consistency (Terry et al., 1995): some time after the last change, the final reads of all processes
 * agree on a value that was written.
 *
 * Each key is checked separately. Only reads invoked after every change had returned and the quiet time had passed are
 * considered. A change with an unknown outcome counts as finished when the last known change is. Earlier reads do not
 * matter. If no key has such a read, the verdict is undecided.
 */
import { checkNumber } from '../../base/option-checks.ts'
import { textOf } from './history-values.ts'
import { objectsOf } from './linearizable.ts'
import type { Model } from './models/sequential-model.ts'
import { timelineText } from './operation-text.ts'
import type { Operation } from './history-operation.ts'
import { held, undecided, type Verdict } from './verdict.ts'

const claim = 'eventual'
const readNames = new Set(['read', 'get'])
const plainWrites = new Set(['write', 'put', 'cas'])

/** @param quietTime - in the unit of the history's times. */
export function checkEventual(history: readonly Operation[], model: Model, quietTime = 0): Verdict {
  checkNumber('quietTime', quietTime, { kind: 'number', allowsInfinity: true })
  let judged = 0
  for (const operations of objectsOf(history).values()) {
    const finals = finalReads(operations, model, quietTime)
    if (finals.length === 0) continue
    judged++
    const values = new Set(finals.map(valueOf))
    const text =
      values.size > 1
        ? 'After the last change and the quiet time, these final reads differ:'
        : thinAir(finals, operations)
    if (text !== undefined)
      return { holds: false, claim, text: [text, '', ...timelineText(finals, finals.at(-1))].join('\n'), part: finals }
  }
  return judged > 0
    ? held
    : undecided(claim, 'There was no read after the last change and the quiet time, so nothing could be checked.')
}

/** The last read of each process after the last change and the quiet time. */
function finalReads(operations: readonly Operation[], model: Model, quietTime: number): readonly Operation[] {
  const changes = operations.filter((each) => (each.type === 'ok' ? !model.keepsState(each) : !model.isIdle(each)))
  const until = changes.reduce((last, each) => Math.max(last, each.returnedAt ?? each.invokedAt), -1)
  const untilTime = changes.reduce((last, each) => Math.max(last, each.returnedTime ?? each.invokedTime), -Infinity)
  const last = new Map<Operation['process'], Operation>()
  for (const each of operations) {
    const isFinal =
      each.type === 'ok' && readNames.has(each.f) && each.invokedAt > until && each.invokedTime >= untilTime + quietTime
    if (isFinal) last.set(each.process, each)
  }
  return [...last.values()]
}

/**
 * Finds final reads of a value that was never written. Only for histories in which each change writes a whole value.
 */
function thinAir(finals: readonly Operation[], operations: readonly Operation[]): string | undefined {
  const changes = operations.filter((each) => !readNames.has(each.f))
  if (!changes.every((each) => plainWrites.has(each.f))) return undefined
  const possible = new Set(
    changes.map((each) => textOf(each.f === 'cas' && Array.isArray(each.value) ? each.value[1] : each.value)),
  )
  const isUntouched = !changes.some((each) => each.type === 'ok')
  const read = finals[0] === undefined ? 'null' : valueOf(finals[0])
  return possible.has(read) || (read === 'null' && isUntouched)
    ? undefined
    : 'The final reads agree on a value that was never written:'
}

function valueOf(operation: Operation): string {
  const text = textOf(operation.result)
  return operation.f === 'get' && text === '""' ? 'null' : text
}
