/** The main module of a process that is one member of a live run. It runs until it is killed, or its parent ends. */
import process from 'node:process'
import { buffer } from 'node:stream/consumers'
import { decode } from '../../base/codec/codec.ts'
import { takePart } from '../live/live-member.ts'
import { openDisk } from '../../core/node/platform/folder-disk.ts'
import { join } from '../../system/node/join.ts'
import { installGuards } from '../../simulator/node/guards/guards.ts'
import { findDefinition, hasUserCode, variantNamed } from './algorithm-definition.ts'
import type { MemberTask } from './member-processes.ts'

// A terminal sends Ctrl-C to all processes of a command. The parent decides what follows.
process.on('SIGINT', () => undefined)
const { word, variant: name, setup, location } = decode(await buffer(process.stdin)) as MemberTask
const [definition, system] = await Promise.all([findDefinition(word), join(location)])
const variant = variantNamed(definition, name)
if (hasUserCode(variant)) installGuards()
await takePart(system, variant, setup, await openDisk(location.home))
