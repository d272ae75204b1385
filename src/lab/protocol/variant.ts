/** An algorithm as one run uses it: with its settings chosen, a bug planted or not, and all defaults filled in. */
import { CardumenError } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'
import { machineFaultKinds } from '../../simulator/runs/machine-run.ts'
import type { AnyAlgorithm, Setup } from './algorithm.ts'

export interface VariantOptions<Settings = object> {
  readonly settings?: Partial<Settings> | undefined
  /** The name of a planted bug. */
  readonly bug?: string | undefined
}

const defaults = {
  about: '',
  members: { min: 2, usual: 5, max: 9 },
  links: 'lossy',
  detector: false,
  faults: machineFaultKinds,
  restarts: true,
  delay: { kind: 'uniform', minMs: 1, maxMs: 10 },
  durationMs: 1_000,
  quietMs: 15_000,
  exploration: {},
  claims: [],
} as const satisfies Partial<AnyAlgorithm>

export interface Variant {
  /** The algorithm's name and what differs from its default, such as `sequencer,resilience=2,break=no-ack`. */
  readonly name: string
  readonly algorithm: AnyAlgorithm & Required<Pick<AnyAlgorithm, keyof typeof defaults>>
  readonly settings: object
  readonly bug: string | undefined
}

/** @throws CardumenError `option-invalid`. */
export function variantOf(given: AnyAlgorithm, { settings = {}, bug }: VariantOptions = {}): Variant {
  const { name, bugs = {} } = given
  if (bug !== undefined && !Object.hasOwn(bugs, bug)) throw missing(name, `planted bug "${bug}"`, Object.keys(bugs))
  const algorithm = { ...defaults, ...given, ...(bug !== undefined && bugs[bug]?.change) }
  const offered = new Map<string, readonly unknown[]>(Object.entries(algorithm.settings ?? {}))
  const chosen = Object.fromEntries([...offered].map(([setting, values]) => [setting, values[0]]))
  const parts = [name]
  for (const [setting, wanted] of Object.entries(settings)) {
    const values = offered.get(setting)
    if (values === undefined) throw missing(name, `setting "${setting}"`, [...offered.keys()])
    // Compared as text, because that is what a command line gives.
    const index = values.map(String).indexOf(String(wanted))
    if (index < 0) throw missing(name, `${setting} "${String(wanted)}"`, values.map(String))
    chosen[setting] = values[index]
    if (index > 0) parts.push(`${setting}=${String(wanted)}`)
  }
  if (bug !== undefined) parts.push(`break=${bug}`)
  return { name: parts.join(), algorithm, settings: chosen, bug }
}

/** The reverse of `Variant.name`. */
export function parseVariantName(text: string): VariantOptions & { readonly name: string } {
  const [name = '', ...parts] = text.split(',')
  const { break: bug, ...settings } = Object.fromEntries(
    parts.map((part) => part.split(/=(.*)/s, 2) as [string, string]),
  )
  return { name, settings, bug }
}

export function setupOf({ settings, bug }: Variant, members: readonly string[], self: string, life: number): Setup {
  const others = members.filter((member) => member !== self)
  return { members, settings, bug, self, life, others, index: members.indexOf(self) }
}

function missing(algorithm: string, what: string, known: readonly string[]): CardumenError {
  return new CardumenError('option-invalid', `"${algorithm}" has no ${excerptOf(what)}.`, {
    hint: known.length === 0 ? 'It has none.' : `Use one of: ${known.join(', ')}.`,
  })
}
