/** Lets a program name an executable that one of its dependencies has yet to build. */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { checkPlaceable } from '../pool/client.ts'
import type { System } from '../../system/system.ts'
import type { ProgramRun } from './program-run.ts'
import type { Program } from './interface.ts'

/** Every host has this, so it tests the rest of a request: its folder, hosts and needs. */
const standIn = '/bin/sh'

/**
 * Like `checkPlaceable`, but resolves to the reason if the only obstacle is an executable that is named by its path.
 * @throws CardumenError `executable-unavailable`, `name-unknown`.
 */
export async function executableObstacle(
  system: System,
  program: Program,
  on: string | undefined,
): Promise<string | undefined> {
  try {
    await checkPlaceable(system, program, { on })
    return undefined
  } catch (error) {
    if (!isCardumenError(error, 'executable-unavailable')) throw error
    const gang = program.gang && { ...program.gang, parts: program.gang.parts.map(withStandIn) }
    await checkPlaceable(system, { ...withStandIn(program), ...(gang && { gang }) }, { on }).catch((other: unknown) => {
      if (!isCardumenError(other, 'executable-unavailable')) throw other
      const message = other.message.replace(`"${standIn}"`, () => `"${program.file}"`)
      throw new CardumenError(other.code, message, { hint: other.hint })
    })
    return error.message
  }
}

/** A step that fails the run if the executable is still missing, so that a misspelt path does not wait indefinitely. */
export async function checkBuilt(run: ProgramRun, program: Program, on: string | undefined): Promise<void> {
  const obstacle = await run.builtInStep('executable', ({ system }) =>
    executableObstacle(system, program, on).catch((error: unknown) => {
      // The program waits for absent hosts, like any other.
      if (!isCardumenError(error, 'executable-unavailable') && !isCardumenError(error, 'name-unknown')) throw error
      return undefined
    }),
  )
  if (obstacle === undefined) return
  run.log.remark('error', obstacle)
  throw new CardumenError('executable-unavailable', obstacle)
}

function withStandIn<Part extends Pick<Program, 'file' | 'origin'>>(part: Part): Part {
  const { file, origin } = part
  if (!file.includes('/')) return part
  return {
    ...part,
    file: standIn,
    origin: { ...origin, places: origin.places && { ...origin.places, file: undefined } },
  }
}
