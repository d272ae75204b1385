/** Cores, memory and counted resources on the command line, as a host offers them and as a program needs them. */
import process from 'node:process'
import { InvalidArgumentError } from 'commander'
import { stateFolderOf, type SystemLocation } from '../../core/node/local/state-folder.ts'
import type { Amounts } from '../../compute/pool/client.ts'
import { option, wholeNumber } from './command.ts'
import { note } from './terminal.ts'

export const amountMax = 4_096

interface AmountOptions {
  readonly cores?: number
  readonly memory?: number
  readonly resource?: Amounts
}

export const capacityOptions = [
  option('--cores <n>', 'cores for queued programs; remembered (default: all)', wholeNumber(0, amountMax)),
  option('--memory <size>', 'memory for queued programs; remembered (default: all)', megabytes),
  option('--resource <name=n>', 'what else they can ask for, such as gpu=2; remembered, may be repeated', resources(0)),
]

/** Stores what `capacityOptions` have given. */
export async function rememberCapacity(options: AmountOptions & SystemLocation): Promise<void> {
  const amounts = amountsOf(options)
  const gpus = process.env['CUDA_VISIBLE_DEVICES']
  if (Object.keys(amounts).length === 0 && gpus === undefined) return
  const { capacityOf, declareCapacity } = await import('../../compute/node/detached/pool/host-capacity.ts')
  const folder = stateFolderOf(options)
  declareCapacity(folder, amounts, gpus)
  const { gpu } = capacityOf(folder)
  if (gpus !== undefined && gpu !== undefined) note(`This host offers ${gpu} gpu, from CUDA_VISIBLE_DEVICES="${gpus}".`)
}

export function amountsOf({ cores, memory, resource }: AmountOptions): Amounts {
  return { ...(cores !== undefined && { cores }), ...(memory !== undefined && { memory }), ...resource }
}

export function resources(least: number): (text: string, before: Amounts) => Amounts {
  return (text, before) => {
    const [, name, count = '1'] = /^([a-z][a-z\d_]{0,31})(?:=(.*))?$/.exec(text) ?? []
    if (name === undefined)
      throw new InvalidArgumentError('Give a name of small letters, digits and "_", and a number, such as gpu=2.')
    if (name === 'cores' || name === 'memory') throw new InvalidArgumentError(`Use --${name}.`)
    if (name === 'constructor' || name === 'prototype') throw new InvalidArgumentError('That name is reserved.')
    return { ...before, [name]: wholeNumber(least, amountMax)(count) }
  }
}

export function megabytes(text: string): number {
  const [, digits, unit = 'M'] = /^(\d+(?:\.\d+)?) ?(?:([MG])(?:I?B)?)?$/.exec(text.toUpperCase()) ?? []
  const value = Math.round(Number(digits) * (unit === 'G' ? 1_024 : 1))
  if (value >= 1 && Number.isSafeInteger(value)) return value
  throw new InvalidArgumentError('Give a size such as 500M or 2G; a number alone means megabytes.')
}
