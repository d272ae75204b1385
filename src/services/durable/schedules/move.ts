/** Renames the module of schedules, after it has moved (`runs/code/module-moves.ts`). */
import { pagesOf } from '../../../kernel/engine-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import { unlessUnreadable } from '../runs/client.ts'
import { readSchedule, replacementOf, schedulePrefix } from './rows.ts'

/** Resolves to their paths. Without `to`, it only finds them. Each keeps its next instant. */
export async function moveSchedules(engine: Engine, from: string, to: string | undefined): Promise<string[]> {
  const paths = new Set<string>()
  for await (const { entries } of pagesOf(engine, schedulePrefix))
    for (const { key } of entries)
      for (;;) {
        const stored = await readSchedule(engine, key.slice(schedulePrefix.length)).catch(unlessUnreadable)
        if (stored?.row?.template?.module !== from) break
        const { row } = stored
        paths.add(row.path)
        if (to === undefined) break
        await engine.transact(replacementOf(stored, { ...row, template: { ...row.template, module: to } }))
      }
  return [...paths]
}
