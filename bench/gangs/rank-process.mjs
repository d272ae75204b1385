/** One of two ranks that pass a byte back and forth through named pipes. Rank 0 keeps the count in a file. */
import { constants, openSync, readSync, writeSync } from 'node:fs'
import process from 'node:process'

const [prefix, waiting] = process.argv.slice(2)
const rank = Number(process.env.CARDUMEN_RANK)
const inbox = openSync(`${prefix}.${rank}`, constants.O_RDWR | (waiting === 'poll' ? constants.O_NONBLOCK : 0))
const partner = openSync(`${prefix}.${1 - rank}`, constants.O_RDWR)
const counter = openSync(`${prefix}.count`, 'r+')
const message = new Uint8Array(1)
const count = new Float64Array(1)
Error.stackTraceLimit = 0

function receive() {
  for (;;) {
    try {
      return readSync(inbox, message)
    } catch (error) {
      if (error.code !== 'EAGAIN') throw error
    }
  }
}

if (rank === 0) writeSync(partner, message)
for (;;) {
  receive()
  writeSync(partner, message)
  count[0]++
  if (rank === 0) writeSync(counter, count, 0, count.byteLength, 0)
}
