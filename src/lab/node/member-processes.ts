/** Runs an algorithm between real processes, in a temporary system of which nothing is left afterwards. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join as joinPath } from 'node:path'
import process from 'node:process'
import { CardumenError } from '../../base/cardumen-error.ts'
import { encode } from '../../base/codec/codec.ts'
import { memberOf } from '../../base/identifiers.ts'
import { conduct } from '../live/conductor.ts'
import type { MemberSetup } from '../live/live-contracts.ts'
import type { LiveOptions, JudgedRun } from '../live/live-run.ts'
import type { Variant } from '../protocol/variant.ts'
import { join } from '../../system/node/join.ts'
import { childProcesses } from '../../compute/node/programs/child-processes.ts'
import { installGuards } from '../../simulator/node/guards/guards.ts'
import { openSocketFolder } from '../../os/socket-folder.ts'
import type { ChildProcess } from '../../platform/processes.ts'
import { siblingModule } from '../../os/sibling-module.ts'
import { hasUserCode } from './algorithm-definition.ts'

/** What `member-main.ts` reads from its input. It contains a capability, which other users could see in arguments. */
export interface MemberTask {
  /** The name of an algorithm, or its file. */
  readonly word: string
  readonly variant: string
  readonly setup: MemberSetup
  readonly location: {
    readonly home: string
    readonly system: string
    readonly engine: 'sqlite'
    readonly leaseTtlMs: number
  }
}

export interface ProcessesOptions extends LiveOptions {
  readonly members: number
  onProcess(member: string, pid: number): void
}

/** Long, because a user may suspend the command, and the end of a process is noticed without it. */
const leaseTtlMs = 600_000

export async function runInProcesses(word: string, variant: Variant, options: ProcessesOptions): Promise<JudgedRun> {
  const location = {
    home: mkdtempSync(joinPath(tmpdir(), 'cardumen-lab-')),
    system: 'lab',
    engine: 'sqlite' as const,
    leaseTtlMs,
  }
  const folders = [location.home]
  const children: ChildProcess[] = []
  const clean = (): void => {
    for (const child of children) child.signal('SIGKILL')
    for (const folder of folders) rmSync(folder, { recursive: true, force: true, maxRetries: 3 })
  }
  // A second Ctrl-C, or a closed pipe, ends this process without unwinding.
  process.once('exit', clean)
  try {
    using _ = hasUserCode(variant) ? installGuards() : undefined
    await using system = await join(location)
    folders.push(await openSocketFolder(system.stateFolder))
    return await conduct(system, variant, {
      ...options,
      async launch(setup, onEnded) {
        const started = await startMember({ word, variant: variant.name, setup, location }, onEnded)
        children.push(started)
        options.onProcess(memberOf(setup.life), started.pid)
        return started
      },
    })
  } finally {
    process.off('exit', clean)
    clean()
  }
}

async function startMember(task: MemberTask, onEnded: (error: Error) => void): Promise<ChildProcess & AsyncDisposable> {
  const exited = Promise.withResolvers<void>()
  const child = await childProcesses.start(
    { module: siblingModule(import.meta.url, 'member-main').href, args: [], env: {} },
    {
      onOutput: (_, chunk) => void process.stderr.write(chunk),
      onInputDrain: () => undefined,
      onExit({ code, signal }) {
        const text = `The process of ${memberOf(task.setup.life)} ended during the run, with ${signal ?? `code ${code}`}.`
        onEnded(new CardumenError('process-failed', text))
        exited.resolve()
      },
    },
  )
  child.writeInput(encode(task))
  child.endInput()
  return {
    ...child,
    [Symbol.asyncDispose]() {
      child.signal('SIGKILL')
      return exited.promise
    },
  }
}
