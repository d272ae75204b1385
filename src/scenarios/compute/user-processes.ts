/**
 * The scenario `user-processes`: user processes call a service of m1 through their members, which meanwhile die, pause and
 * lose contact. Each has a capability that can only read, and ends while one of its calls still waits.
 *
 * No call may exceed its rights or run twice, errors must be truthful, and no handler may wait for a process that has ended.
 */
import { assert } from '../../base/assert.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { whenAborted } from '../../base/signal.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { wholeNumber } from '../../kernel/schemas.ts'
import { defineService } from '../../kernel/service.ts'
import type { System } from '../../system/system.ts'
import type { ProgramProcess } from '../../simulator/running/virtual-child.ts'
import { persistently, scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const programUrl = 'file:///simulated/plugin.ts'
const soon = { timeoutMs: 3_000 }
/** Longer than a lease, and than the time after which a broken link is replaced. */
const noticeMs = 30_000

const Desk = defineService('desk', {
  echo: { right: 'read', input: wholeNumber(), output: wholeNumber() },
  count: { right: 'read', output: wholeNumber(), stream: true },
  wait: { right: 'read' },
  change: { right: 'modify' },
})

export const userProcessesScenario = scenarioFactory(() => UserProcessesRun, {
  name: 'user-processes',
  about: 'calls of user processes keep within their rights, run at most once, and end with their process',
  members: 3,
  durationMs: 10_000,
})

class UserProcessesRun extends SystemRun<'right' | 'all-rights'> {
  protected override readonly runnable = {
    programs: { [programUrl]: (process: ProgramProcess) => this.#plugin(process) },
  }
  readonly #echoed = new Set<number>()
  #calls = 0
  #desk: Capability | undefined
  /** The handlers that wait in m1's current life. */
  #waiting = new Set<object>()

  protected override async program(system: System): Promise<void> {
    await persistently(system, () => system.offerRun({ threads: 1 }))
    if (system.name !== 'm1') return
    const waiting = (this.#waiting = new Set())
    const served = await persistently(system, () =>
      system.serve(Desk, {
        echo: (call) => {
          this.world.expect(!this.#echoed.has(call), 'at-most-once', `call ${call} ran twice`)
          this.#echoed.add(call)
          return call
        },
        async *count() {
          yield* [0, 1, 2]
        },
        wait: async (_, context) => {
          waiting.add(context)
          await new Promise<void>((resolve) => whenAborted(context.signal, resolve))
          waiting.delete(context)
        },
        change: () => this.world.expect(false, 'rights', 'a user process has made a change'),
      }),
    )
    this.#desk = served?.capability.restrict({ rights: this.variant === 'right' ? 'read' : 'all' }) ?? this.#desk
  }

  protected async direct(): Promise<void> {
    const { world } = this
    await this.workUntilCalm({ perMember: 1, gapMsMax: 1_000 }, ({ member }) =>
      world.on(member, (system) => this.#run(system)),
    )
    await this.expectAnywhere('running a user process', (system) => this.#run(system))
    await world.sleep(noticeMs)
    world.expect(this.#waiting.size === 0, 'abandoned', `${this.#waiting.size} calls have outlived their process`)
  }

  async #run(system: System): Promise<void> {
    if (this.#desk === undefined) return
    const program = await system.run(programUrl, { kind: 'user', capabilities: { desk: this.#desk } })
    const [errors] = await Promise.all([program.stderr.text(), program.exit])
    this.world.expect(errors === '', 'crash', errors)
  }

  async #plugin({ userSystem }: ProgramProcess): Promise<number> {
    const { world } = this
    assert(userSystem !== undefined, 'the program is a user process')
    const desk = userSystem.open(Desk, userSystem.environment['desk'])
    desk.wait(undefined, { timeoutMs: Number.POSITIVE_INFINITY }).catch(tolerate)
    await desk.change(undefined, soon).catch(tolerate)
    const call = ++this.#calls
    try {
      world.expect((await desk.echo(call, soon)) === call, 'result', `call ${call} got the result of another`)
      this.count('called')
    } catch (error) {
      if (!isCardumenError(error)) throw error
      world.expect(error.executed !== 'no' || !this.#echoed.has(call), 'truthful', `call ${call} ran: ${error.message}`)
    }
    const items: number[] = []
    try {
      for await (const item of desk.count(undefined, soon)) items.push(item)
      world.expect(items.join() === '0,1,2', 'result', `a stream ended after ${items.join()}`)
      this.count('streamed')
    } catch (error) {
      tolerate(error)
    }
    return 0
  }
}
