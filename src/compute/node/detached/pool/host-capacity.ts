/** What a host offers to programs that state their needs: what it has declared in its state folder, or else all it has. */
import { totalmem } from 'node:os'
import { join } from 'node:path'
import { CardumenError } from '../../../../base/cardumen-error.ts'
import { attempt } from '../../../../base/thrown.ts'
import { recordOf, wholeNumber } from '../../../../kernel/schemas.ts'
import { containerMegabytes, usableThreads } from '../../../../os/container.ts'
import { LastGood } from '../../../../os/last-good.ts'
import type { Amounts } from '../../../pool/client.ts'
import { checkedJson } from '../../../../core/node/local/checked-json.ts'
import { readPrivateFile, writePrivateFile } from '../../../../core/node/local/private-file.ts'
import { gpusOf, rememberGpus } from './gpus.ts'

const fileName = 'capacity.json'
const namesMax = 1_024
const bytesPerMegabyte = 1_048_576
const lastGood = new LastGood<Amounts>()
let machine: Amounts | undefined

/** The file is read at each call, so a declaration needs no restart. @throws CardumenError `state-damaged`. */
export function capacityOf(stateFolder: string): Amounts {
  machine ??= {
    cores: usableThreads(),
    memory: Math.floor(Math.min(containerMegabytes(), totalmem() / bytesPerMegabyte)),
  }
  const declared = readDeclared(join(stateFolder, fileName))
  const { gpu } = declared
  return {
    ...machine,
    ...declared,
    ...(gpu !== undefined && { gpu: Math.min(gpu, gpusOf(stateFolder)?.length ?? gpu) }),
  }
}

/** On a host that hands out its cards, a program that has reserved none sees none, whatever variables it was sent. */
export function hiddenCardsFor(stateFolder: string, env: Readonly<Record<string, string>>): Record<string, string> {
  const handsOutCards = attempt(() => readDeclared(join(stateFolder, fileName)))?.['gpu'] !== undefined
  return handsOutCards && !('CARDUMEN_RESOURCE_GPU' in env) ? { CUDA_VISIBLE_DEVICES: '' } : {}
}

/**
 * Changes the given amounts, and keeps the others.
 * @param gpus - the command's CUDA_VISIBLE_DEVICES. Without it, the cards are kept unless `gpu` is declared again.
 */
export function declareCapacity(stateFolder: string, amounts: Amounts, gpus: string | undefined): void {
  const path = join(stateFolder, fileName)
  const declared = { ...readDeclared(path), ...amounts }
  if ('gpu' in (gpus === undefined ? amounts : declared)) rememberGpus(stateFolder, gpus)
  if (Object.keys(amounts).length > 0) writePrivateFile(path, JSON.stringify(declared))
}

function readDeclared(path: string): Amounts {
  const json = readPrivateFile(path)
  const declared = lastGood.of(path, json, (text) => checkedJson(recordOf(wholeNumber(), namesMax), text))
  if (json === undefined) return {}
  if (declared !== undefined) return declared
  throw new CardumenError('state-damaged', `${path} is not valid. Remove it, and declare the amounts again.`)
}
