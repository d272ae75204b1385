/** Which gangs are one MPI job, and what their ranks get. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { programOfRank } from '../../../detached/client.ts'
import { withMpi } from './mpi-request.ts'

const cases: readonly (readonly [line: string, terms: { cores?: number; isMpi?: true }, job: string | undefined])[] = [
  ['mpiexec ./sum', {}, 'mpiexec ./sum'],
  ['/usr/bin/mpirun -np 3 ./sum', {}, '/usr/bin/mpirun -np 3 ./sum'],
  ['./linked fast', {}, 'mpiexec.hydra -n 3 ./linked fast'],
  ['./linked a : ./linked b', {}, 'mpiexec.hydra -n 3 ./linked a : -n 3 ./linked b'],
  ['sh job.sh', { isMpi: true }, 'sh job.sh'],
  ['mpiexec -n 2 ./sum', { cores: 2, isMpi: true }, 'mpiexec -n 2 ./sum'],
  ['mpiexec -n 2 ./sum', { cores: 2 }, undefined],
  ['mpiexec ./sum -n 1', {}, 'mpiexec ./sum -n 1'],
  ['mpiexec -l ./sum -n 1', {}, 'mpiexec -l ./sum -n 1'],
  ['mpiexec -debug ./sum -n 1', {}, 'mpiexec -debug ./sum -n 1'],
  ['mpiexec -report-bindings ./sum -n 1', {}, 'mpiexec -report-bindings ./sum -n 1'],
  ['mpiexec -hybrid-hosts ./sum -n 1', {}, 'mpiexec -hybrid-hosts ./sum -n 1'],
  ['mpiexec -genv A=1 ./sum -n 1', {}, 'mpiexec -genv A=1 ./sum -n 1'],
  ['mpiexec -l -genv A -1 -wdir in -n 1 ./sum -n 9', {}, undefined],
  ['mpirun --oversubscribe --mca btl self --np=1 ./sum', {}, undefined],
  ['./linked {}', {}, undefined],
  ['./linked : ./monitor', {}, undefined],
  ['sh job.sh', {}, undefined],
]

for (const [line, { cores = 1, isMpi }, job] of cases)
  it(`"${line}" with ${cores} cores${isMpi ? ' and --mpi' : ''} ${job ? 'is one MPI job' : 'runs in each rank'}`, async () => {
    const parts = line.split(' : ').map((part) => {
      const [file = '', ...args] = part.split(' ')
      return { ranks: 3, file, args }
    })
    const gang = await withMpi({ parts, isMpi }, cores, (file) => Promise.resolve(file === './linked'))
    const commands = gang.parts.map(({ ranks, file, args }) => [ranks, file, ...args].join(' '))
    if (job === undefined) assert.deepEqual(gang, { parts, isMpi })
    else assert.deepEqual(commands, [`1 ${job}`, `${3 * parts.length - 1} /bin/sh`])
  })

it("the rank that runs a host's MPI processes has the memory and the units of all ranks there", () => {
  const shares = ['a', 'b', 'a'].map((host, rank) => ({ host, networkAddress: host, units: { seat: [rank] } }))
  const gang = { isMpi: true, parts: [{ ranks: 3, file: 'job', args: [] }] }
  const limits = [0, 1].map((rank) => {
    const program = { gang, options: { memoryMegabytesMax: 100 } }
    const { options } = programOfRank(program as never, { needs: {}, shares } as never, rank)
    return [options.memoryMegabytesMax, options.env?.['CARDUMEN_RESOURCE_SEAT']]
  })
  assert.deepEqual(limits, [
    [200, '0,2'],
    [100, '1'],
  ])
})
