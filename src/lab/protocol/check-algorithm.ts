/** Checks the shape of a user's definition. Node runs TypeScript without checking types, so a misspelt field gets this far. */
import { CardumenError } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'
import { guessFor } from '../../base/option-checks.ts'
import { textOf } from '../../base/thrown.ts'
import { isDistribution } from '../../simulator/faults/check-script.ts'
import { diskFaultKinds } from '../../simulator/faults/fault.ts'
import { machineFaultKinds } from '../../simulator/runs/machine-run.ts'
import type { AnyAlgorithm, Bug, Exploration } from './algorithm.ts'
import type { Claim } from './algorithm-claim.ts'

/** @throws CardumenError `option-invalid`, which names the field by its path. */
type Check = (value: unknown, path: string) => void
type Checks<Shape> = Readonly<Record<keyof Shape, Check>>

const membersMax = 100

const text = is('a string', (value) => typeof value === 'string')
const name = is('a name in kebab-case', (value) => typeof value === 'string' && /^[a-z\d]+(?:-[a-z\d]+)*$/.test(value))
const code = is('a function', (value) => typeof value === 'function')
const flag = oneOf(true, false)
const time = is('0 or more milliseconds', (value) => Number.isFinite(value) && Number(value) >= 0)
const bound = is('a whole number, or Infinity', (value) => value === Infinity || isWhole(value, 0, Infinity))
const size = is(`a whole number from 1 to ${membersMax}`, (value) => isWhole(value, 1, membersMax))
const object = is('an object literal', (value) => typeof value === 'object' && value?.constructor?.name === 'Object')
const settingValue = is(
  'a number, a boolean, or a string without commas',
  (value) => ['number', 'boolean', 'string'].includes(typeof value) && !textOf(value).includes(','),
)

export const checkExploration: Check = shaped<Exploration>({
  members: size,
  lossesMax: bound,
  duplicatesMax: bound,
  crashesMax: bound,
  timerFiringsMax: bound,
  persistFailuresMax: bound,
  messagesInFlightMax: bound,
  depthMax: bound,
  statesMax: bound,
  timersFire: oneOf('any-time', 'at-rest'),
  writesEnd: oneOf('any-time', 'at-once'),
  time: oneOf('still', 'by-timers'),
  collections: oneOf('sorted', 'as-inserted'),
  draws: oneOf('same', 'each'),
  comesToRest: flag,
  restarts: flag,
  symmetric: code,
  watchers: code,
  arrivesAtOnce: code,
})

const claimFields: Checks<Claim> = {
  name: text,
  ways: listOf(oneOf('explore', 'simulate', 'live')),
  ledger: code,
  observe: code,
  always: code,
  atEnd: code,
  eventually: code,
  reaches: text,
}

export const checkClaims: Check = listOf((value, path) => {
  shaped(claimFields, ['name'])(value, path)
  const checks = ['always', 'observe', 'atEnd', 'eventually', 'reaches']
  if (!checks.some((check) => check in (value as object)))
    throw invalid(`${path} checks nothing; give it one of ${checks.join(', ')}.`)
})

const bugFields: Checks<Bug<unknown>> = {
  about: text,
  breaks: text,
  change: (value, path) => shaped(algorithmFields)(value, path),
}

const algorithmFields: Checks<AnyAlgorithm> = {
  name,
  about: text,
  source: text,
  members: is(`{ min, usual, max }, in rising order from 1 to ${membersMax}`, (value) => {
    const { min, usual, max } = Object(value) as Required<AnyAlgorithm>['members']
    return isWhole(min, 1, usual) && isWhole(usual, min, max) && isWhole(max, usual, membersMax)
  }),
  settings: recordOf(text, listOf(settingValue, 1)),
  initial: code,
  start: code,
  step: code,
  describe: code,
  links: oneOf('lossy', 'reliable', 'fifo'),
  detector: flag,
  faults: listOf(oneOf(...machineFaultKinds, ...diskFaultKinds)),
  mortal: code,
  restarts: flag,
  admit: code,
  delay: is("a distribution, such as { kind: 'uniform', minMs: 1, maxMs: 10 }", isDistribution),
  durationMs: time,
  quietMs: time,
  exploration: checkExploration,
  client: code,
  claims: checkClaims,
  bugs: recordOf(name, shaped(bugFields, ['about', 'breaks'])),
}

export const checkAlgorithm: Check = shaped(algorithmFields, ['name', 'initial', 'step'])

function is(wanted: string, isRight: (value: unknown) => boolean): Check {
  return (value, path) => {
    if (isRight(value)) return
    const text = excerptOf(value)
    const shown = typeof value === 'string' ? `"${text}"` : Array.isArray(value) ? `[${text}]` : text
    throw invalid(`${excerptOf(path)} is ${typeof value === 'function' ? 'a function' : shown}; it must be ${wanted}.`)
  }
}

function oneOf(...values: readonly unknown[]): Check {
  return is(`one of ${values.join(', ')}`, (value) => values.includes(value))
}

function listOf(item: Check, lengthMin: 0 | 1 = 0): Check {
  const wanted = lengthMin === 0 ? 'an array' : 'an array that is not empty'
  return (value, path) => {
    is(wanted, () => Array.isArray(value) && value.length >= lengthMin)(value, path)
    for (const [index, held] of (value as unknown[]).entries()) item(held, `${path}[${index}]`)
  }
}

function recordOf(key: Check, item: Check): Check {
  return (value, path) => {
    object(value, path)
    for (const [field, held] of Object.entries(value as object)) {
      key(field, `A key of ${path}`)
      item(held, `${path}.${field}`)
    }
  }
}

function shaped<Shape>(fields: Checks<Shape>, required: readonly string[] = []): Check {
  const checks = new Map<string, Check>(Object.entries(fields))
  return (value, path) => {
    object(value, path)
    for (const field of new Set([...Object.keys(value as object), ...required])) {
      const check = checks.get(field)
      if (check === undefined) {
        const known = [...checks.keys()]
        throw invalid(`${path} has no field "${excerptOf(field)}"; use ${known.join(', ')}.`, guessFor(field, known))
      }
      check(Reflect.get(value as object, field), `${path}.${field}`)
    }
  }
}

function isWhole(value: unknown, least: number, most: number): boolean {
  return Number.isInteger(value) && Number(value) >= least && Number(value) <= most
}

function invalid(message: string, hint = 'The type Algorithm of cardumen/lab describes each field.'): CardumenError {
  return new CardumenError('option-invalid', message, { hint })
}
