/**
 * A person's root: the system's root, in which the folder of homes shows only that person's home.
 *
 * It is the root's capability with the caveat `home`, which holds a path such as `home/ana`. A look-up along that path
 * hands the rest of it on, so the capability of `/home` holds `ana`, and a directory whose caveat has one name shows no
 * other. Every other folder keeps its plain capability. Nothing is stored for a person, so a new common folder is in
 * every root at once.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { Capability, withCaveats } from '../../../kernel/capabilities/capability.ts'

/** The paths from one directory to a home, as names of rows. Empty for a directory that hides nothing. */
export type HomeView = readonly (readonly string[])[]

const everyoneHint =
  'Only your own home has a name here. --everyone reaches all homes. If the home is yours under another account name, repeat your "cardumen join" with --person NAME, or set CARDUMEN_PERSON.'

export function homeViewOf(capability: Capability): HomeView {
  return Capability.partsOf(capability).caveats.flatMap((caveat) => (caveat.kind === 'home' ? [caveat.names] : []))
}

/** @throws CardumenError `too-large`. */
export function withHomeView(capability: Capability, view: HomeView): Capability {
  return view.length === 0
    ? capability
    : withCaveats(
        capability,
        view.map((names) => ({ kind: 'home', names })),
      )
}

/** Whether the row is another person's home. */
export function isOtherHome(view: HomeView, name: string): boolean {
  return view.some(([first, next]) => next === undefined && first !== name)
}

/** Whether the path from this directory leads into another person's home. */
export function isInOtherHome(directory: Capability, names: readonly string[]): boolean {
  let view = homeViewOf(directory)
  for (const name of names) {
    if (isOtherHome(view, name)) return true
    view = homeViewBelow(view, name)
  }
  return false
}

/** The view of the directory that the row leads to. It is empty unless the homes lie there or below. */
export function homeViewBelow(view: HomeView, name: string): HomeView {
  return view.length === 0
    ? view
    : view.flatMap(([first, ...rest]) => (first === name && rest.length > 0 ? [rest] : []))
}

/** The same answer whether or not that home exists. */
export function otherHomeAbsent(): CardumenError {
  return new CardumenError('name-unknown', 'The directory has no row of this name.', { hint: everyoneHint })
}

/** @param name - a row that is another person's home, or leads to the homes of all. */
export function changeOfOtherHomes(name: string): CardumenError {
  return new CardumenError('access-refused', `A change of "${name}" would concern the homes of other people.`, {
    hint: everyoneHint,
  })
}
