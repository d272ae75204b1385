/**
 * The names of programs belong to their person. Ana calls hers `fit`, and a colleague calls it `ana:fit`.
 *
 * A program's key is its name while no other person's program has that key, and otherwise `PERSON:NAME`. So one person alone
 * never sees a prefix, and the programs that earlier releases have stored keep their names.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { System } from '../../system/system.ts'
import { type Detached, findDetached } from './inspect.ts'
import { personOf } from './interface.ts'

/** Whether a command only looks at a program and waits for it, or may stop it or start it again. */
export type NameUse = 'read' | 'change'

/**
 * The program that this person means. Undefined if no program has the name.
 * @throws CardumenError `process-unknown` if only a colleague's has it.
 */
export async function programNamed(
  system: System,
  name: string,
  person: string,
  use: NameUse,
): Promise<Detached | undefined> {
  const [prefixed, plain] = await Promise.all([findDetached(system, `${person}:${name}`), findDetached(system, name)])
  if (prefixed !== undefined && belongsTo(prefixed, person)) return prefixed
  if (plain !== undefined && nameFor(plain, person) === name) return plain
  const [, owner = '', rest] = /^(.+?):(.+)$/s.exec(name) ?? []
  const ofOwner = rest === undefined ? undefined : await findDetached(system, rest)
  if (ofOwner !== undefined && personOf(ofOwner.program) === owner) return ofOwner
  if (plain === undefined || (use === 'read' && hasCommonName(plain))) return plain
  throw new CardumenError(
    'process-unknown',
    `You have no program named "${name}". ${personOf(plain.program)} has one.`,
    {
      hint: `If you mean that one, call it ${nameFor(plain, person)}.`,
    },
  )
}

/** The name by which this person reaches the program. */
export function nameFor(detached: Detached, person: string): string {
  const prefix = `${personOf(detached.program)}:`
  return belongsTo(detached, person) || detached.name.startsWith(prefix) ? detached.name : prefix + detached.name
}

/** The key of a new program with this name. It is never that of a colleague's program, whether or not that has ended. */
export async function keyForName(system: System, name: string, person: string): Promise<string> {
  const key = `${person}:${name}`
  const [prefixed, plain] = await Promise.all([findDetached(system, key), findDetached(system, name)])
  if (prefixed === undefined) return plain === undefined || belongsTo(plain, person) ? name : key
  if (belongsTo(prefixed, person)) return key
  throw new CardumenError('run-exists', `A colleague's program has the name "${key}".`, {
    hint: 'Choose another name.',
  })
}

/** The oldest rows name no person. */
function belongsTo({ program }: Detached, person: string): boolean {
  return [person, ''].includes(personOf(program))
}

/** An older row was submitted under a name that everyone shared, and colleagues may be waiting for it by that name. */
function hasCommonName({ program }: Detached): boolean {
  return program.keepsOutput === undefined && program.variables === undefined
}
