/** Which functions and arguments the compiler accepts for a schedule. */
import type { System } from '../../system/system.ts'
import type { DurableModule } from '../../compute/jobs/durable-module.ts'
import type { Planned } from './interface.ts'

interface Mail {
  plain(): void
  greet(names: string[], planned: Planned): string
  limited(count?: number): void
}

export async function declarations(system: System, mail: DurableModule<Mail>): Promise<void> {
  await system.schedule('/a', '@daily', mail.plain, { timeZone: 'UTC' })
  await system.schedule('/a', '@daily', mail.greet.with({ attempts: 2 }), { args: [['Ana']] })
  // @ts-expect-error -- A local function cannot be scheduled.
  await system.schedule('/a', '@daily', () => 1)
  // @ts-expect-error -- The argument is missing.
  await system.schedule('/a', '@daily', mail.greet)
  // @ts-expect-error -- The argument has the wrong type.
  await system.schedule('/a', '@daily', mail.greet, { args: [1] })
  // @ts-expect-error -- The optional parameter would get the instant.
  await system.schedule('/a', '@daily', mail.limited)
}
