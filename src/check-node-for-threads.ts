/** The check of `check-node.ts` for `cardumen/threads`, which runs on any Node 24. */
import process from 'node:process'
import { canRunThreads, nodeRefused } from './os/node-version.ts'

if (!canRunThreads(process.versions.node)) throw new Error(nodeRefused())
