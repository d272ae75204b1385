/**
 * `--hosts`: makes hosts on this machine, and runs the example on the first of them.
 *
 * So there are two processes of the example. The outer one owns the hosts and cannot reach their network. The inner one
 * joins their system like any program, and sends the outer one the name of the host to switch off.
 */
import { fileURLToPath } from 'node:url'
import { Bed } from './hosts/bed.ts'
import { BedError } from './hosts/program.ts'
import { onHostVariable } from './members.ts'

/** Resolves to the exit code of the inner process. @throws BedError, or the signal's reason. */
export async function runOverHosts(
  count: number,
  [main, ...list]: readonly [main: string, ...list: string[]],
  signal: AbortSignal,
): Promise<number> {
  await using bed = await Bed.start(count)
  signal.throwIfAborted()
  signal.addEventListener('abort', () => void bed.close())
  try {
    console.log(`${count} hosts are on: ${bed.hosts.map(({ name, address }) => `${name} ${address}`).join(', ')}`)
    await bed.createSystem({ daemons: 1, onStep: (host, command) => console.error(`${host.name}$ ${command}`) })
    const { child, ended } = bed.host('h1').start([process.execPath, fileURLToPath(main), ...list], {
      env: { [onHostVariable]: '1' },
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    })
    const code = await new Promise<number | null>((resolve, reject) => {
      child.on('message', (host: string) => void bed.host(host).switchOff().catch(reject))
      void ended.then(resolve)
    })
    if (code === null) throw new BedError('The example on h1 was killed.')
    return code
  } finally {
    // After an interruption, whatever failed did so because the hosts are gone.
    signal.throwIfAborted()
  }
}
