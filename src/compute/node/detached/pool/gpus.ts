/**
 * Which cards a host's units of `gpu` stand for. Reservations number the units from 0, and only the host knows that
 * unit 0 is the first card in its own CUDA_VISIBLE_DEVICES.
 */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { readPrivateFile, writePrivateFile } from '../../../../core/node/local/private-file.ts'
import type { Program } from '../../../detached/interface.ts'

const gpusVariable = 'CUDA_VISIBLE_DEVICES'
const fileName = 'gpus.txt'

/** Undefined if the host may use all. Like CUDA, this takes indices and UUIDs, up to the first entry that is neither. */
export function gpusOf(stateFolder: string): readonly string[] | undefined {
  const text = readPrivateFile(join(stateFolder, fileName)) ?? process.env[gpusVariable]
  if (text === undefined) return undefined
  const entries = text.split(',').map((entry) => entry.trim())
  const invalid = entries.findIndex((entry) => !/^(?:\d+|(?:GPU|MIG)-\S+)$/.test(entry))
  return [...new Set(invalid === -1 ? entries : entries.slice(0, invalid))]
}

/** Stores a command's variable for daemons that run already, or that start at boot without it. */
export function rememberGpus(stateFolder: string, text: string | undefined): void {
  const path = join(stateFolder, fileName)
  if (text === undefined) rmSync(path, { force: true })
  else writePrivateFile(path, text)
}

/** Gives the program the cards of its units. @throws Error if the host has given up one since the reservation. */
export function withGpus(stateFolder: string, program: Program): Program {
  return program.needs?.['gpu'] === undefined ? program : withCards(gpusOf(stateFolder), program)
}

/** Like `withGpus`, with the cards that a host has named in its offer. */
export function withCards(gpus: readonly string[] | undefined, program: Program): Program {
  const { needs, options } = program
  const units = needs?.['gpu'] === undefined ? undefined : options.env?.['CARDUMEN_RESOURCE_GPU']
  if (units === undefined || gpus === undefined) return program
  const given = units.split(',').map((unit) => gpus[Number(unit)])
  if (given.includes(undefined)) throw new Error(`its ${gpusVariable} now has only "${gpus.join()}"`)
  return { ...program, options: { ...options, env: { ...options.env, [gpusVariable]: given.join() } } }
}
