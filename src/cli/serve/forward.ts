/** `cardumen forward`: a port of this machine that leads to a destination of an offered network. */
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { usageError } from '../../admin/errors.ts'
import { recoverWith } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import { argument, defineCommand, wholeNumber } from '../shell/command.ts'
import { Interruption } from '../shell/interruption.ts'
import { joinExisting } from '../shell/joined.ts'
import { clientTargetOf } from '../shell/target.ts'
import { note, print } from '../shell/terminal.ts'

const loopback = '127.0.0.1'

export const forwardCommand = defineCommand({
  name: 'forward',
  summary: 'lead a local port to a destination that another host offers',
  description:
    'Listens on 127.0.0.1, prints its address, and passes each connection to a destination of an offered network, until it is interrupted. Every user of this machine can connect to the port.',
  inputs: [
    argument('<port>', 'the local port; 0 takes a free one').argParser(wholeNumber(0, 65_535)),
    argument('<network>', 'path or capability of the network'),
    argument('<destination>', 'one of its names'),
  ],
  examples: [['cardumen forward 15432 /networks/office db', 'then: psql -h 127.0.0.1 -p 15432']],
  async run(options, port: number, target: string, destination: string) {
    using interruption = new Interruption()
    const { openNetwork } = await import('../../compute/node/network/networks.ts')
    const { cut } = await import('../../compute/node/network/destinations.ts')
    await using system = await joinExisting(options)
    const network = await openNetwork(system, await clientTargetOf(system, target))
    // A capability may allow connecting without listing.
    const offered = await network.destinations().catch(recoverWith(undefined, 'right-missing'))
    if (offered?.includes(destination) === false)
      throw usageError(`The network has no destination "${destination}"; it has ${offered.join(', ') || 'none'}.`)
    const open = new Set<Socket>()
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (local) => {
      const remote = network.connect(destination, { allowHalfOpen: true })
      open.add(local)
      local.on('error', () => remote.destroy()).on('close', () => open.delete(local))
      remote.on('error', (error) => {
        if (server.listening) note(error.message)
        cut(local)
      })
      local.pipe(remote).pipe(local)
    })
    await once(server.listen(port, loopback), 'listening').catch((error: unknown) => {
      throw usageError(`The port ${port} cannot be used: ${messageOf(error)}`)
    })
    server.on('error', (error) => note(error.message))
    try {
      print(`${loopback}:${(server.address() as AddressInfo).port}`)
      return await interruption.untilStopped(system)
    } finally {
      server.close()
      open.forEach(cut)
    }
  },
})
