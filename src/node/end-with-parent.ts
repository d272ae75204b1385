/**
 * Preloaded into the programs that a member runs: ends the program when the member has ended.
 *
 * The member holds the other end of the socket at descriptor 3 and writes to it only to answer `report-faults.ts`.
 */
import { Socket } from 'node:net'

const parentDescriptor = 3
const killedCode = 137

const parent = new Socket({ fd: parentDescriptor, readable: true, writable: false })
parent.on('error', () => undefined)
parent.on('close', () => process.exit(killedCode))
parent.resume()
parent.unref()
