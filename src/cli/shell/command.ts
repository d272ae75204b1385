/**
 * What a command is made of. `command-line.ts` gives all of them the same standard options, help and error handling.
 *
 * Every start loads all definitions. So a command imports the large parts (a member, the simulator, threads) only when it
 * runs, and `--help` and mistyped words are answered quickly.
 */
import { Argument, type Command, InvalidArgumentError, Option } from 'commander'
import { usageError } from '../../admin/errors.ts'
import { duration, parseDuration } from '../../admin/units.ts'
import type { System } from '../../system/system.ts'

export type Example = readonly [line: string, meaning: string]

type Input = Argument | Option

interface CommandHelp {
  readonly name: string
  /** One line for the list of commands. */
  readonly summary: string
  readonly description: string
  readonly inputs?: readonly Input[]
  /** Whether options after the first argument count as arguments. */
  readonly passesOptionsOn?: true
  /** Paragraphs that the help prints before the examples. */
  readonly notes?: readonly string[]
  readonly examples: readonly [Example, ...Example[]]
  readonly exitCodes?: string
}

/** Gets the values that `inputs` describes. Resolves to the exit code (default 0), or throws the error to print. */
type Run<Options> = (options: Options, ...operands: never[]) => Promise<number | void>

/** A command either runs or has subcommands, as `cap` has. */
export type CommandDefinition = CommandHelp &
  ({ readonly run: Run<never> } | { readonly parts: readonly CommandDefinition[] })

export interface StandardOptions {
  readonly home?: string
  readonly system?: string
  readonly everyone?: boolean
  readonly json?: boolean
  /** The name of the running command. */
  readonly command: string
  readonly program: Command
  /** `joinExisting` awaits it before the command can act. */
  readonly onJoined?: (system: System) => Promise<void>
}

/** An option whose type says what its command gets. `parsed` and `isAlwaysSet` exist only for the compiler. */
export interface TypedOption<Flags extends string, Value> extends Option {
  readonly flags: Flags
  readonly parsed: Flags extends `${string}>` ? Value : Flags extends `--no-${string}` ? boolean : true
  choices<const Choice extends string>(values: readonly Choice[]): this & { readonly parsed: Choice }
  default(value: Value, description?: string): this & AlwaysSet
  makeOptionMandatory(): this & AlwaysSet
}

export type AlwaysSet = { readonly isAlwaysSet: true }

/** Commander's name for an option: `atOnce` for `-a, --at-once <n>`, and `start` for `--no-start`. */
type NameOf<Flags> = Flags extends `--no-${infer Name}` ? CamelCase<Name> : CamelCase<LongFlag<Flags>>
type LongFlag<Flags> = Flags extends `${string}--${infer Rest}` ? FirstWord<Rest> : never
type FirstWord<Text> = Text extends `${infer Word} ${string}` ? Word : Text
type CamelCase<Name> = Name extends `${infer Head}-${infer Tail}`
  ? `${Head}${Capitalize<CamelCase<Tail>>}`
  : Name & string

type ValuesOf<Given> = {
  readonly [Each in Extract<Given, { flags: string; parsed: unknown }> as NameOf<Each['flags']>]: Each['parsed']
}

/** The options that a command with these inputs gets. */
export type OptionsOf<Inputs extends readonly Input[]> = StandardOptions &
  Partial<ValuesOf<Inputs[number]>> &
  ValuesOf<Extract<Inputs[number], AlwaysSet | { flags: `--no-${string}` }>>

/** Gives `run` the options that `inputs` describes, so the compiler checks one against the other. */
export function defineCommand<Inputs extends readonly Input[] = []>(
  definition: Omit<CommandHelp, 'inputs'> & { readonly inputs?: Inputs; readonly run: Run<OptionsOf<Inputs>> },
): CommandDefinition {
  return definition
}

export const jsonOption = option('--json', 'print JSON')

export function argument(name: string, description: string, byDefault?: string): Argument {
  return new Argument(name, description).default(byDefault)
}

export function option<Flags extends string>(flags: Flags, description: string): TypedOption<Flags, string>
export function option<Flags extends string, Value>(
  flags: Flags,
  description: string,
  parse: (text: string, before: Value) => Value,
): TypedOption<Flags, Value>
export function option<Value>(
  flags: string,
  description: string,
  parse?: (text: string, before: Value) => Value,
): Option {
  const made = new Option(flags, description)
  return parse === undefined ? made : made.argParser(parse)
}

/** Collects the values of an option that may be repeated. */
export function repeated(text: string, before: readonly string[] = []): readonly string[] {
  return [...before, text]
}

export function wholeNumber(least: number, most: number): (text: string) => number {
  return (text) => {
    const value = Number(text)
    if (/^\d+$/.test(text) && value >= least && value <= most) return value
    throw new InvalidArgumentError(`It must be a whole number from ${least} to ${most}.`)
  }
}

/**
 * An option with a time as its value, parsed to milliseconds. A number without a unit means seconds, so the help always
 * shows the unit of a default.
 */
export function timeOption<Flags extends string>(flags: Flags, description: string): TypedOption<Flags, number>
export function timeOption<Flags extends string>(
  flags: Flags,
  description: string,
  defaultMs: number,
): TypedOption<Flags, number> & AlwaysSet
export function timeOption(flags: string, description: string, defaultMs?: number): Option {
  const made = option(flags, description, milliseconds)
  return defaultMs === undefined ? made : made.default(defaultMs, duration(defaultMs).replace(/ 0 \w+$/, ''))
}

/** For a time after which data is deleted. Someone who writes `14` may mean days. */
export function millisecondsWithUnit(text: string): number {
  const value = parseDuration(text)
  if (value === undefined || (value > 0 && /\d\s*$/.test(text)))
    throw new InvalidArgumentError('Give a time with its unit, such as 30s, 10m, 2h or 14d.')
  return value
}

export function milliseconds(text: string): number {
  const value = parseDuration(text)
  if (value === undefined)
    throw new InvalidArgumentError('Give a time such as 500ms, 2s or 1m; a number alone means seconds.')
  return value
}

/**
 * For commands with flags that exclude each other, such as --pause and --resume.
 * @param missing - the arguments that every action needs, in words, if they were not given.
 * @throws CardumenError `option-invalid`.
 */
export function chosenAction<Action extends string>(
  options: Partial<Record<NoInfer<Action>, unknown>>,
  actions: readonly Action[],
  missing: string | false,
): Action | undefined {
  const [action, other] = actions.filter((each) => options[each] !== undefined)
  if (action === undefined) return undefined
  if (other !== undefined) throw usageError(`Give either ${flagOf(action)} or ${flagOf(other)}, not both.`)
  if (missing !== false) throw usageError(`${flagOf(action)} needs ${missing}.`)
  return action
}

function flagOf(action: string): string {
  return `--${action.replaceAll(/[A-Z]/g, '-$&').toLowerCase()}`
}
