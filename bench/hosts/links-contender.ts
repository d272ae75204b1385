/** Our contender of `calls`, with a home for each member, so that they can belong to different hosts. */
import { join } from 'node:path'
import type { Contender } from '../calls/contender.ts'
import { contenderAt } from '../cardumen/calls.ts'

export const contender: Contender = contenderAt(join)
