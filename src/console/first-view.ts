/** The console opens on the work of a system that has runs and no pool, and otherwise on its members. */
import { isDaemon } from '../kernel/member-role.ts'
import type { System } from '../system/system.ts'

export type FirstView = 'system' | 'work'

/** The view System also shows that the engine does not answer. */
const engineMsMax = 2_000

export async function firstViewOf(system: System): Promise<FirstView> {
  if (system.members().some(isDaemon)) return 'system'
  const pages = await Array.fromAsync(system.runs.search({ limit: 1, timeoutMs: engineMsMax })).catch(() => [])
  return pages.some(({ runs }) => runs.length > 0) ? 'work' : 'system'
}
