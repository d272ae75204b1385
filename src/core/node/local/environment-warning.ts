/** Warns a program that was started with `--env-file` if the daemons, which run its modules, have other variables. */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { attempt } from '../../../base/thrown.ts'
import { valuesOfOption } from '../../../os/node-arguments.ts'
import type { System } from '../../../system/system.ts'
import { runningDaemons } from './daemon-records.ts'
import { differenceFrom, variablesOf } from './member-environment.ts'

/** Looks at the daemons of this machine, now and whenever a member joins, and warns once. */
export function warnOfOtherVariables(system: System): void {
  const envFiles = [...valuesOfOption('--env-file'), ...valuesOfOption('--env-file-if-exists')]
    .map((path) => resolve(path))
    .filter((path) => existsSync(path))
  const variables = attempt(() => variablesOf(envFiles)) ?? {}
  const look = (): void => {
    for (const { name, environment } of runningDaemons(system.stateFolder)) {
      const difference = environment && differenceFrom({ ...environment, variables }, environment)
      if (difference === undefined) continue
      stop()
      const options = envFiles.map((path) => `--env-file ${path}`).join(' ')
      return process.emitWarning(
        `The member ${name} runs the modules of this program, but has ${difference}. Run "cardumen down", and then "cardumen up ${options}".`,
        { type: 'CardumenWarning' },
      )
    }
  }
  const stop = system.onMemberJoined(look)
  look()
}
