/** Planted bugs of schedules; `mutant.ts` explains the fields. */
import type { Mutant } from './mutant.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'schedule-advances-before-run',
    breaks: 'The next instant is committed before the run, which a failure then loses.',
    file: 'src/work/schedules/server.ts',
    find: 'await engine.transact(together(check, advance, runs))',
    replace: '(await engine.transact(together(check, advance))).succeeded && (await engine.transact(runs))',
  },
  {
    name: 'schedule-unfenced',
    breaks: 'A member fires a schedule that has changed since it read it.',
    file: 'src/work/schedules/rows.ts',
    find: 'conditions: [unchanged]',
    replace: 'conditions: []',
  },
  {
    name: 'schedule-declaration-forgets-missed',
    breaks: 'A program that declares its schedule at every start loses the missed instants.',
    file: 'src/work/schedules/rows.ts',
    find: 'hasSameInstants(row, declared)',
    replace: 'false',
  },
  {
    name: 'schedule-declaration-resumes',
    breaks: 'A declaration ends a pause.',
    file: 'src/work/schedules/rows.ts',
    find: 'keepsTime ? row.nextAtMs',
    replace: 'keepsTime && row.nextAtMs ? row.nextAtMs',
  },
  {
    name: 'schedule-resumes-by-own-clock',
    breaks: 'A member whose clock is behind makes instants run again.',
    file: 'src/work/schedules/rows.ts',
    find: 'row?.lastAtMs ?? 0',
    replace: '0',
  },
  {
    name: 'schedule-catches-up-one-commit',
    breaks: 'Missed instants that do not fit into one transaction are dropped.',
    file: 'src/work/schedules/calendar.ts',
    find: 'nextAtMs: atMs }',
    replace: 'nextAtMs: Math.max(atMs, calendar(nowMs)) }',
  },
  {
    name: 'schedule-backlog-not-held',
    breaks: 'A run begins while an earlier one of its schedule sleeps or cleans up.',
    file: 'src/work/schedules/backlog.ts',
    find: 'const mustWait = !isEmpty ||',
    replace: 'const mustWait =',
  },
  {
    name: 'schedule-queue-lets-overlap',
    breaks: 'A queue that runs one job at a time does not keep sleeping runs apart.',
    file: 'src/work/schedules/inspect.ts',
    find: 'queue?.concurrency === 1 ||',
    replace: '',
  },
  {
    name: 'schedule-not-taken-over',
    breaks: 'No member continues the schedules of one that has died.',
    file: 'src/work/schedules/server.ts',
    find: 'parts.workers.changed.add(() => this.#review())',
    replace: 'parts.member.clock.after(1_000, () => this.#review())',
  },
]

export const scheduleMutants: readonly Mutant[] = bugs.map((bug) => ({ ...bug, scenarios: ['schedules'] }))
