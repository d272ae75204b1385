/** Runs one recipe for the placer, and says which hosts its build passes over. */
import process from 'node:process'
import { BoundedMap } from '../../base/bounded-map.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { safeText } from '../../base/safe-text.ts'
import { isTemporary } from '../../base/temporary-errors.ts'
import type { Build, RemoteProgram } from '../../compute/client.ts'
import type { System } from '../../system/system.ts'
import { exitCodeOf } from '../shell/exit-code.ts'
import type { PlacerLine, Recipe, RecipeEnd } from './recipe-shell.ts'

/** Finding an obstacle may cost a copy of the folder, so the member is not asked again for this long. */
const obstacleKeptMs = 30_000
const rememberedMax = 4_096
const commandNotFound = 127
/** Why a member cannot run a build's recipes, by build and member. */
const obstacles = new BoundedMap<string, { readonly text: string; readonly untilMs: number }>(rememberedMax)
/** The notes that were already sent, by build and subject. */
const told = new BoundedMap<string, true>(rememberedMax)

interface Connection {
  readonly signal: AbortSignal
  onStart(program: RemoteProgram): void
  send(line: PlacerLine): Promise<void>
}

export async function placeRecipe(system: System, recipe: Recipe, connection: Connection): Promise<RecipeEnd> {
  const { buildId, ...given } = recipe
  const tellOnce = (subject: string, text: string): void => {
    if (told.get(`${buildId} ${subject}`) === true) return
    told.set(`${buildId} ${subject}`, true)
    void connection.send({ kind: 'note', text: safeText(text) })
  }
  const build = buildOf(buildId, tellOnce)
  const options = { ...given, arch: process.arch, stdin: '', signal: connection.signal }
  let program: RemoteProgram
  try {
    program = await system.internals.compute.startRecipe(build, options)
  } catch (error) {
    if (!isCardumenError(error, 'executable-unavailable')) throw error
    tellOnce('here', 'All hosts are passed over, so recipes run here.')
    return { kind: 'end', code: 1, retry: 'here' }
  }
  connection.onStart(program)
  const { memberId } = program
  if (memberId === system.name) tellOnce('here', 'No member offers to run programs, so recipes run here.')
  const host = system.members().find(({ id }) => id === memberId)?.host ?? memberId
  const pass = async (kind: 'stdout' | 'stderr'): Promise<void> => {
    for await (const chunk of program[kind])
      await connection.send({ kind, base64: Buffer.from(chunk).toString('base64') })
  }
  try {
    const [{ code = 1, signal }] = await Promise.all([program.exit, pass('stdout'), pass('stderr')])
    if (code === 0) return { kind: 'end', code }
    const hint = code === commandNotFound ? ' A command is missing there: install it, or drain the host.' : ''
    const failure = safeText(`The recipe ended with ${signal ?? code} on the host ${host}.${hint}`)
    return { kind: 'end', code, failure, signal: signal as NodeJS.Signals | undefined }
  } catch (error) {
    if (isCardumenError(error, 'operation-unsupported')) {
      build.onPassedOver(memberId, host, error.message)
      return { kind: 'end', code: 1, retry: 'here' }
    }
    const end = endAfter(error)
    // The target may be half written, and make removes it only if its shell dies of a signal.
    const signal = 'MAKELEVEL' in recipe.env ? 'SIGTERM' : undefined
    return { ...end, signal, failure: `On the host ${safeText(host)}: ${end.failure}` }
  }
}

export function endAfter(error: unknown): RecipeEnd {
  if (!isCardumenError(error)) return { kind: 'end', code: 1, failure: safeText(String(error)) }
  const isLost = isTemporary(error) || ['changes-lost', 'process-unknown', 'closed'].includes(error.code)
  return {
    kind: 'end',
    code: exitCodeOf(error),
    failure: safeText(error.message),
    retry: isLost ? 'anywhere' : undefined,
  }
}

function buildOf(buildId: string, tellOnce: (subject: string, text: string) => void): Build {
  const obstacleOf = (memberId: string): string | undefined => {
    const known = obstacles.get(`${buildId} ${memberId}`)
    return known !== undefined && performance.now() < known.untilMs ? known.text : undefined
  }
  return {
    obstacleOf,
    onPassedOver(memberId, host, text) {
      if (text === undefined) tellOnce(`late ${host}`, `The host ${host} is passed over while it answers late.`)
      else if (obstacleOf(memberId) === undefined) {
        obstacles.set(`${buildId} ${memberId}`, { text, untilMs: performance.now() + obstacleKeptMs })
        tellOnce(`host ${host}`, `The host ${host} is passed over: ${text.replace(/\.$/, '')}.`)
      }
    },
  }
}
