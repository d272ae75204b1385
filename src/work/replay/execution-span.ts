/**
 * Records how an execution of a run has ended in its tracing span, and ends that span. Works and modules both use this.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { decode } from '../../base/codec/codec.ts'
import type { ReplayEnd } from '../model/journal.ts'
import type { Span } from '../../platform/tracer.ts'

export function endExecution(span: Span, ending: ReplayEnd): void {
  span.set('cardumen.run.outcome', ending.kind)
  if (ending.kind === 'failed' || ending.kind === 'cancelled') span.fail(decode(ending.value))
  else if (ending.kind === 'stopped')
    span.fail(new CardumenError('run-stopped', ending.message, { executed: 'unknown' }))
  else span.end()
}
