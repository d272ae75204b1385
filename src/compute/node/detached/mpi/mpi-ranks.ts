/** Starts the ranks of MPI gangs on one daemon, and connects each shell to its launcher. */
import { isCardumenError } from '../../../../base/cardumen-error.ts'
import type { RemoteProgram } from '../../../client.ts'
import type { System } from '../../../../system/system.ts'
import {
  type Launch,
  type Launches,
  type LaunchesRequest,
  type LaunchExit,
  type MpiRole,
  type Program,
  supervisorAt,
} from '../../../detached/interface.ts'
import { storedInput } from '../stored-input.ts'
import { loadedMpi, openMpiText } from './detection.ts'
import { Launcher } from './launcher.ts'
import { shellInput } from './remote-shell.ts'

const answerTimeoutMs = 10_000
const idleText =
  "[The gang's other hosts have run nothing. Start the program with MPICH's mpiexec, and leave out -n to use every rank]"
const separateText =
  '[This program uses MPI, and each rank of the gang is a job of its own. For one job, add --mpi and call mpiexec]'

export class MpiRanks {
  readonly #system: System
  readonly #launchers = new Map<string, Launcher>()

  constructor(system: System) {
    this.#system = system
  }

  /** A program without a role starts as it is. */
  async start(attempt: string, program: Program, warn: (text: string) => void): Promise<RemoteProgram> {
    const executables = await this.#system.internals.compute.executables()
    const { mpiRole: role, options } = program
    const input = program.input && storedInput(this.#system, program.input)
    if (role === undefined) {
      const running = await executables.supervise(program, input)
      // One warning is enough, and a gang of one rank needs none.
      if (program.gang !== undefined && options.env?.['CARDUMEN_RANK'] === '1')
        void loadedMpi(running).then(
          (library) => library && warn(library === 'mpich' ? separateText : `[${openMpiText}]`),
        )
      return running
    }
    const ending = new AbortController()
    const end = (): void => ending.abort()
    try {
      const running = await (role.kind === 'shell'
        ? executables.supervise(
            program,
            shellInput((exits) => this.#ask(role, exits), ending.signal),
          )
        : executables.supervise(
            {
              ...program,
              options: { ...options, env: { ...options.env, ...this.#addLauncher(attempt, role, ending.signal) } },
            },
            input,
          ))
      if (role.kind === 'launcher' && role.hosts.length > 1)
        void loadedMpi(running).then((library) => library === 'open-mpi' && warn(`[${openMpiText}]`))
      void running.ended.then(({ code }) => {
        if (code === 0 && this.#launchers.get(attempt)?.hasIdleHosts === true) warn(idleText)
        end()
      }, end)
      return running
    } catch (error) {
      end()
      throw error
    }
  }

  exchange({ attempt, rank, exits }: LaunchesRequest): readonly Launch[] {
    return this.#launchers.get(attempt)?.exchange(rank, exits) ?? []
  }

  #addLauncher(attempt: string, { hosts }: MpiRole & { kind: 'launcher' }, ended: AbortSignal): Launcher['variables'] {
    const launcher = new Launcher(hosts)
    this.#launchers.set(attempt, launcher)
    ended.addEventListener('abort', () => {
      this.#launchers.delete(attempt)
      launcher.close()
    })
    return launcher.variables
  }

  async #ask(
    { rank, launcher }: MpiRole & { kind: 'shell' },
    exits: readonly LaunchExit[],
  ): Promise<Launches | undefined> {
    try {
      const supervisor = supervisorAt(this.#system.internals.member, launcher.address)
      return await supervisor?.launches({ attempt: launcher.attempt, rank, exits }, { timeoutMs: answerTimeoutMs })
    } catch (error) {
      // If the daemon is lost, the run stops this rank.
      if (isCardumenError(error)) return undefined
      throw error
    }
  }
}
