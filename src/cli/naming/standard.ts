/**
 * The commands for the standard operations that every object answers: `info`, `touch` and `params`.
 *
 * The server gives the type of each parameter. Values are parsed accordingly, and the server checks all before it sets any.
 */
import { hidingOptions } from '../shell/hiding-options.ts'
import { hiddenMark } from '../../base/hidden-fields.ts'
import { hiddenFields } from '../../admin/hiding.ts'
import { usageError } from '../../admin/errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Parameter, ParameterValue } from '../../kernel/standard/standard-objects.ts'
import type { System } from '../../system/system.ts'
import { argument, defineCommand, jsonOption, option } from '../shell/command.ts'
import { joinExisting } from '../shell/joined.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { capabilitiesOf, clientTargetOf, targetArgument, targetHelp } from '../shell/target.ts'
import { note, print } from '../shell/terminal.ts'

export const infoCommand = defineCommand({
  name: 'info',
  summary: 'ask an object what it is',
  description: 'Asks the object for its one-line description. This needs a genuine capability with the right "read".',
  inputs: [targetArgument, option('--status', 'also print the figures of its server'), ...hidingOptions, jsonOption],
  notes: [targetHelp],
  examples: [
    ['cardumen info /services/mail', 'its description'],
    ['cardumen info member.m1 --status', 'also the figures of its server'],
  ],
  async run(options, given: string) {
    await using system = await joinExisting(options)
    const standard = system.standard(await clientTargetOf(system, given))
    const info = await standard.info()
    const status = options.status === true ? await standard.status() : undefined
    if (options.json === true) print(JSON.stringify({ info, status }))
    else {
      print(info)
      for (const [name, value] of Object.entries(hiddenFields().inValue(status ?? {}) as object))
        print(`${name}=${String(value)}`)
    }
  },
})

export const touchCommand = defineCommand({
  name: 'touch',
  summary: 'keep objects from being garbage-collected',
  description:
    'Renews the full lifetime of each object. Servers with garbage collection destroy objects that were not touched for 24\nrounds of ageing.',
  inputs: [argument('<target...>', 'paths, names or capabilities')],
  notes: [targetHelp],
  examples: [
    ['cardumen touch /files/report', 'one object'],
    ['cardumen touch /files/a /files/b', 'several'],
  ],
  async run(options, given: readonly string[]) {
    await using system = await joinExisting(options)
    for (const text of given)
      for (const capability of await capabilitiesOf(system, text)) {
        const { refused } = await system.standard(capability).touch({})
        if (refused > 0)
          throw new CardumenError('object-unknown', 'Too late: the server is already destroying the object.')
      }
  },
})

type Found = Awaited<ReturnType<ReturnType<System['standard']>['getParams']>>
type FoundRow = Found[string] & { readonly name: string }

export const paramsCommand = defineCommand({
  name: 'params',
  summary: 'show or set the parameters of an object',
  description: 'Shows the parameters of the object. With NAME=VALUE, sets them first.',
  inputs: [targetArgument, argument('[setting...]', 'such as level=3'), ...hidingOptions, jsonOption],
  notes: [targetHelp],
  examples: [
    ['cardumen params /services/mail', 'show them'],
    ['cardumen params /services/mail level=3 name=post', 'set two of them'],
  ],
  async run(options, given: string, settings: readonly string[]) {
    const texts = parseSettings(settings)
    await using system = await joinExisting(options)
    const standard = system.standard(await clientTargetOf(system, given))
    if (texts.size > 0) await standard.setParams(valuesOf(texts, await standard.getParams()))
    const found = await standard.getParams()
    const rows = Object.entries(found).map(([name, parameter]) => ({ name, ...parameter }))
    if (options.json === true) print(JSON.stringify(found))
    else if (rows.length === 0) note('It has no parameters.')
    else print(tableOf(columns, rows))
  },
})

const columns: readonly Column<FoundRow>[] = [
  { title: 'NAME', cell: ({ name }) => name },
  { title: 'TYPE', cell: ({ type, isReadOnly }) => (isReadOnly ? `${type}, read only` : type) },
  { title: 'VALUE', cell: ({ name, value }) => (hiddenFields().has(name) ? hiddenMark : textOf(value)) },
  { title: 'DESCRIPTION', isProse: true, cell: ({ description }) => description },
]

function textOf(value: ParameterValue): string {
  return typeof value === 'string' ? JSON.stringify(value) : String(value)
}

/** @throws CardumenError `option-invalid`. */
function parseSettings(settings: readonly string[]): ReadonlyMap<string, string> {
  const texts = new Map<string, string>()
  for (const setting of settings) {
    const [name = '', value] = setting.split(/=(.*)/s)
    if (name === '' || value === undefined) throw usageError(`"${setting}" is not a setting; write it like level=3.`)
    if (texts.has(name)) throw usageError(`"${name}" is set twice.`)
    texts.set(name, value)
  }
  return texts
}

/** @throws CardumenError `option-invalid` for an unknown parameter, or a value of the wrong type. */
function valuesOf(
  texts: ReadonlyMap<string, string>,
  parameters: Readonly<Record<string, Pick<Parameter, 'type'>>>,
): Record<string, ParameterValue> {
  const known = Object.keys(parameters)
  return Object.fromEntries(
    [...texts].map(([name, value]) => {
      const type = known.includes(name) ? parameters[name]?.type : undefined
      if (type === undefined)
        throw usageError(
          known.length === 0
            ? `There is no parameter "${name}": the object has none.`
            : `There is no parameter "${name}"; available: ${known.join(', ')}.`,
        )
      return [name, valueOf(name, type, value)]
    }),
  )
}

function valueOf(name: string, type: Parameter['type'], value: string): ParameterValue {
  if (type === 'text') return value
  const read = type === 'number' ? numberOf(value) : booleanOf(value)
  if (read === undefined) {
    const what = type === 'number' ? 'a number' : 'true or false'
    throw usageError(`The parameter "${name}" must be ${what}, not "${value}".`)
  }
  return read
}

function booleanOf(text: string): boolean | undefined {
  if (/^(?:true|yes|on)$/i.test(text)) return true
  return /^(?:false|no|off)$/i.test(text) ? false : undefined
}

function numberOf(text: string): number | undefined {
  const value = Number(text)
  if (text.trim() === '' || !Number.isFinite(value)) return undefined
  if (/^\s*[+-]?\d+\s*$/.test(text) && BigInt(text) !== BigInt(value))
    throw usageError(`${text.trim()} has more digits than a number can store; the nearest is ${BigInt(value)}.`)
  return value
}
