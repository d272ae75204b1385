/**
 * Names the fault handler of a program, and reports to it.
 *
 * The starter puts the handler into the program's environment, where the program's own `run` finds it for its children.
 * The member that runs the program makes the calls, because only it sees an exit, and because the program need not be a
 * member. Names and paths are looked up for each fault, so a handler may restart meanwhile.
 */
import { CardumenError, invalidOption, isCardumenError } from '../../base/cardumen-error.ts'
import { checkName } from '../../base/name.ts'
import { toUtf8 } from '../../base/text.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import type { Member } from '../../kernel/member.ts'
import type { Client } from '../../kernel/service.ts'
import {
  type ChildProcess,
  faultTimeoutMs,
  type Processes,
  type ProcessEvents,
  type ProcessSpec,
} from '../../platform/processes.ts'
import type { Directory } from '../../core/naming/directory/client.ts'
import { capabilitiesVariable, type CapabilitySet, parseCapabilities, rootName } from '../../core/naming/environment.ts'
import { FaultHandler, faultsVariable, type ProgramFault } from './interface.ts'

const capabilityPrefix = 'cap:'

export interface FaultsOptions {
  readonly member: Member
  /** This process's own handler, as text. */
  readonly inherited: string | undefined
  /** This process's root directory. */
  root(): Capability | undefined
  directoryOf(root: Capability): Directory
}

interface Starting {
  readonly faultsTo?: string | Capability | null | undefined
  readonly env?: Readonly<Record<string, string>>
  readonly capabilities?: CapabilitySet
}

export class Faults {
  readonly #options: FaultsOptions
  /** At most one for each program that is running or has just ended. */
  readonly #reports = new Set<Promise<unknown>>()

  constructor(options: FaultsOptions) {
    this.#options = options
  }

  /** Whether a program with these options needs `environmentOf`. */
  concerns({ faultsTo }: Starting): boolean {
    return faultsTo !== undefined || this.#options.inherited !== undefined
  }

  /** @throws CardumenError `option-invalid`, `name-invalid`, `root-absent`, and errors of the directory. */
  async environmentOf({
    faultsTo = this.#options.inherited,
    env,
    capabilities,
  }: Starting): Promise<Record<string, string>> {
    return { ...env, [faultsVariable]: await this.#textOf(faultsTo ?? null, capabilities?.[rootName]) }
  }

  /** The same processes, whose faults are reported if their environment names a handler. */
  reporting(processes: Processes): Processes {
    return {
      ...processes,
      start: (spec, events) => {
        if (spec.env[faultsVariable] && spec.executable === undefined) return this.#start(processes, spec, events)
        if (this.#options.inherited === undefined) return processes.start(spec, events)
        // A program of another member must not inherit the handler of this one.
        return processes.start({ ...spec, env: { ...spec.env, [faultsVariable]: '' } }, events)
      },
    }
  }

  /** Waits for the reports in progress, as long as the member's close allows. */
  async close(): Promise<void> {
    if (this.#reports.size > 0) await this.#options.member.awaitWhileClosing(Promise.all(this.#reports), faultTimeoutMs)
  }

  async #textOf(target: string | Capability | null, programsRoot: Capability | undefined): Promise<string> {
    if (target === null) return ''
    if (target instanceof Capability) return Capability.toText(target)
    if (typeof target !== 'string') throw invalidOption('faultsTo', target, 'a name, a path, a capability or null')
    if (!target.startsWith('/')) {
      if (target !== this.#options.inherited) checkName(target)
      return target
    }
    const root = this.#options.root()
    if (root !== undefined && programsRoot instanceof Capability && programsRoot.equals(root)) return target
    // In another root the path would lead elsewhere, and the program must not get this one.
    const [found] = await this.#lookUp(root, target, faultTimeoutMs)
    return found === undefined ? '' : Capability.toText(found.restrict({ operations: ['handle'] }))
  }

  async #lookUp(root: Capability | undefined, path: string, timeoutMs: number): Promise<readonly Capability[]> {
    if (root === undefined)
      throw new CardumenError('root-absent', `The fault handler ${path} cannot be found without a root directory.`)
    return (await this.#options.directoryOf(root).lookup(path, { timeoutMs })).capabilities
  }

  async #start(processes: Processes, spec: ProcessSpec, events: ProcessEvents): Promise<ChildProcess> {
    const signalsSent = new Set<string>()
    const report = async (facts: Omit<ProgramFault, 'program' | 'member'>): Promise<'continue' | 'end'> => {
      const program = { module: spec.module, args: spec.args, pid: (await starting).pid }
      return (await this.#open(spec).handle({ ...facts, program, member }, { timeoutMs: faultTimeoutMs })) ?? 'end'
    }
    const { id: member } = this.#options.member
    let hasExited = false
    const tell = (facts: Parameters<typeof report>[0]): Promise<'continue' | 'end'> => {
      const verdict = report(facts).catch((error: unknown) => {
        if (!isCardumenError(error)) throw error
        if (!hasExited) events.onOutput('stderr', toUtf8(`The fault handler gave no answer: ${error.message}\n`))
        return 'end' as const
      })
      this.#reports.add(verdict)
      return verdict.finally(() => this.#reports.delete(verdict))
    }
    const starting = processes.start(spec, {
      onOutput: (stream, chunk) => events.onOutput(stream, chunk),
      onInputDrain: () => events.onInputDrain(),
      onFault: tell,
      onExit: (status) => {
        const { code, signal } = status
        hasExited = true
        if (signal === undefined ? code !== 0 : !signalsSent.has(signal))
          void tell(signal === undefined ? { kind: 'exit', code } : { kind: 'signal', signal })
        events.onExit(status)
      },
    })
    const child = await starting
    return {
      pid: child.pid,
      writeInput: (chunk) => child.writeInput(chunk),
      endInput: () => child.endInput(),
      pauseOutput: () => child.pauseOutput(),
      resumeOutput: () => child.resumeOutput(),
      closeOutput: (stream) => child.closeOutput?.(stream),
      setPriority: (priority) => child.setPriority?.(priority),
      signal: (name) => {
        signalsSent.add(name)
        child.signal(name)
      },
    }
  }

  #open({ env }: ProcessSpec): Client<(typeof FaultHandler)['operations']> {
    const { member } = this.#options
    const target = env[faultsVariable] ?? ''
    if (target.startsWith(capabilityPrefix)) return member.open(FaultHandler, Capability.parse(target))
    if (!target.startsWith('/')) return member.open(FaultHandler, target)
    const root = parseCapabilities(env[capabilitiesVariable] ?? '')[rootName]
    return member.openFound(FaultHandler, ({ timeoutMs = faultTimeoutMs }) => this.#lookUp(root, target, timeoutMs))
  }
}
