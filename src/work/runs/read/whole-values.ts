/** One value of a run in full, also if it is stored as a file. A description has only the size of such a value. */
import { decode } from '../../../base/codec/codec.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { Contents } from '../../../core/contents/client.ts'
import type { StoredValue } from '../../../core/contents/interface.ts'
import { readHead } from '../state/output-rows.ts'
import { journalParts, readInbox } from '../state/run-parts.ts'
import { hasEnded, type StoredRun } from '../state/rows.ts'
import { shown } from './step-pages.ts'
import { findRun } from './stored-keys.ts'

interface ValueChoice {
  readonly key: string
  readonly part: 'input' | 'carried' | 'continued' | 'progress' | 'result' | 'error' | 'messages'
  /** `occurrence` counts from 1. `atMs` is the end of the attempt whose error is wanted. */
  readonly step?: { readonly name: string; readonly occurrence: number; readonly atMs?: number | undefined } | undefined
}

/** Undefined if there is no such value. @throws CardumenError `run-unknown`, `content-missing`. */
export async function wholeValueOf(
  engine: Engine,
  contents: Pick<Contents, 'load'>,
  choice: ValueChoice,
): Promise<unknown> {
  const run = await findRun(engine, choice.key)
  const load = async (value: StoredValue | undefined): Promise<unknown> => value && decode(await contents.load(value))
  if (choice.step !== undefined) return await load(await valueOfStep(engine, run, choice))
  const { input, continuation, state, failures } = run.row
  switch (choice.part) {
    case 'input':
      return await load(input)
    case 'carried':
      return await load(run.row.carried)
    case 'continued':
      return await load(continuation?.input)
    case 'progress':
      return await load((await readHead(engine, run.key))?.progress)
    case 'result':
      return await load(state.kind === 'done' ? state.value : undefined)
    case 'error':
      return await load(hasEnded(state) && state.kind !== 'done' ? state.value : failures?.error)
    case 'messages':
      // The large values of an inbox may not fit into memory together.
      return (await readInbox(engine, run.key)).flatMap((item) =>
        item.kind === 'message' ? { [item.name]: shown(item.value) } : [],
      )
  }
}

/** A token is a secret, and is left out. */
async function valueOfStep(
  engine: Engine,
  { key, row }: StoredRun,
  { part, step }: ValueChoice,
): Promise<StoredValue | undefined> {
  const parts = { child: 'input', done: 'result', failed: 'error', attempt: 'error' } as const
  let value: StoredValue | undefined
  for await (const entries of journalParts(engine, key, row))
    for (const entry of entries) {
      if (!('value' in entry) || 'token' in entry || parts[entry.kind] !== part || entry.name !== step?.name) continue
      if (entry.occurrence + 1 === step.occurrence && entry.atMs === (step.atMs ?? entry.atMs)) value = entry.value
    }
  return value
}
