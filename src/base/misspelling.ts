/** Recognises a misspelt name where unknown names are allowed. The match is strict enough to refuse the name. */
import { editDistance } from './option-checks.ts'

/** Ignores case and punctuation. Allows two swapped letters or one wrong letter, and two in a name of six or more. */
export function intendedName(given: string, names: readonly string[]): string | undefined {
  const typed = lettersOf(given)
  const distanceTo = (name: string): number => editDistance(typed, lettersOf(name))
  const isNear = (name: string): boolean => {
    if (typed.length > name.length + 2) return false
    const allowsTwo = name.length >= 6 || sorted(typed) === sorted(lettersOf(name))
    return distanceTo(name) <= (allowsTwo ? 2 : 1)
  }
  return names.filter(isNear).toSorted((left, right) => distanceTo(left) - distanceTo(right))[0]
}

export function lettersOf(name: string): string {
  return name.toLowerCase().replaceAll(/[^a-z\d]/g, '')
}

function sorted(letters: string): string {
  return letters.split('').toSorted().join('')
}
