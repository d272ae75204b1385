/** The Dockerfile, the compose file and the manifests. No container runs here: their commands do, with other paths and addresses. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { skipsNestedPermissions } from '../../../src/engines/etcd/known-faults.ts'
import { DockerfileParser, type JSONInstruction } from 'dockerfile-ast'
import type { EtcdConfig } from '../../../src/core/node/hosts/etcd-config.ts'
import { EtcdNode, slowWithEtcd } from '../../engines/fixtures/etcd.ts'
import { sample } from '../../support/effort.ts'
import { needsPostgres, password, TestPostgres } from '../../support/postgres.ts'
import { etcdLocation, Machine, Machines } from '../enrolment/fixtures/machines.ts'
import { argsOf, composeServices, deployed, podOf, Serving, untilPasses } from './fixtures/deployment.ts'

const dockerfile = DockerfileParser.parse(deployed('docker/Dockerfile'))
const healthCheck = JSON.parse(
  dockerfile.getHEALTHCHECKs()[0]?.getArgumentsContent()?.replace(/^CMD /, '') ?? '',
) as string[]

async function assertMembers(machine: Machine, hosts: readonly Machine[]): Promise<void> {
  assert.deepEqual(
    (await machine.members()).map(({ name }) => name),
    hosts.flatMap(({ name }) => [`${name}.m1`, `${name}.m2`]),
  )
}

describe('the image', () => {
  test('starts host serve without a shell, which would keep SIGTERM from it', () => {
    const words = [...dockerfile.getENTRYPOINTs(), ...dockerfile.getCMDs()].flatMap((instruction: JSONInstruction) =>
      instruction.getJSONStrings().map((word) => JSON.parse(word.getValue()) as string),
    )
    assert.deepEqual(words, ['tini', '--', 'cardumen', 'host', 'serve'])
  })

  test('has a folder of its user for each volume, which Docker would otherwise give to root', () => {
    const owned = /install -d -o node -g node (.*)/.exec(deployed('docker/Dockerfile'))?.[1]?.split(' ')
    const { etcd: _, ...services } = composeServices()
    for (const volume of Object.values(services).flatMap(({ volumes }) => volumes as string[]))
      assert.ok(owned?.includes(volume.split(':')[1] ?? ''), volume)
  })

  test('runs beside an etcd that checks all permissions', () => {
    for (const file of ['docker/compose.yaml', 'kubernetes/etcd.yaml'])
      assert.equal(skipsNestedPermissions(/etcd:v(\S+)/.exec(deployed(file))?.[1] ?? assert.fail(file)), false, file)
  })

  test('runs hosts that cannot read the root password', () => {
    for (const host of ['a', 'b', 'c'] as const)
      assert.deepEqual(composeServices()[host].volumes, [`state-${host}:/state`])
    assert.deepEqual(podOf('hosts.yaml').containers[0].volumeMounts, [{ name: 'state', mountPath: '/state' }])
  })
})

describe('the commands for PostgreSQL', needsPostgres, () => {
  let server: TestPostgres
  before(async () => {
    server = await TestPostgres.start()
  })
  after(() => server.close())

  /** A container: an empty folder, a name of its own, and nothing else but the variables. */
  class Container extends Machine {
    readonly env: NodeJS.ProcessEnv
    readonly serving: Serving

    constructor(name: string, command: readonly string[], env: NodeJS.ProcessEnv) {
      super(name)
      this.env = { ...env, CARDUMEN_HOST_NAME: name }
      this.serving = new Serving(this, command, this.env)
    }
  }

  test('of the compose file keep a file when its container is replaced', async () => {
    const { command, environment = {}, volumes } = composeServices<'host'>('postgres').host
    assert.deepEqual([volumes, Object.keys(environment)], [undefined, ['CARDUMEN_ENGINE', 'PGPASSWORD']])
    const url = environment['CARDUMEN_ENGINE']?.replace('shop@db/shop', `app@127.0.0.1:${server.port}/app`)
    const env = { CARDUMEN_ENGINE: url, PGPASSWORD: password }
    for (const name of ['old', 'new']) {
      await using container = new Container(name, command, env)
      await untilPasses(container, healthCheck, container.env)
      if (name === 'old') await container.output(['put', container.write('kept.txt', 'kept'), '/kept'], container)
      else assert.equal(await container.output(['cat', '/kept'], container), 'kept')
      await container.serving.stop()
    }
  })

  test('of the Deployment replace a pod, which leaves nothing behind', async () => {
    assert.doesNotMatch(deployed('postgres/deployment.yaml').replaceAll(/#.*/g, ''), /volume/i)
    const [{ args, env = [], readinessProbe }] = podOf('deployment.yaml', 'postgres').containers
    const variables = Object.fromEntries(env.map(({ name }) => [name, server.newSystem()]))
    await using old = new Container('shop-old', args, variables)
    await untilPasses(old, readinessProbe.exec.command, old.env)
    await using pod = new Container('shop-new', args, variables)
    await untilPasses(pod, readinessProbe.exec.command, pod.env)
    await old.serving.stop()
    const { hosts, members } = JSON.parse(await pod.output(['status', '--json'], pod)) as Record<
      string,
      { name: string }[]
    >
    assert.deepEqual(
      [hosts, members].map((each) => each?.map(({ name }) => name)),
      [['shop-new'], ['shop-new.m1', 'shop-new.m2']],
    )
    await pod.serving.stop()
  })
})

describe('the commands for etcd', slowWithEtcd, () => {
  test('of the compose file bring up three hosts, and the same system again after everything has stopped', async () => {
    await using machines = new Machines()
    const { a } = machines
    const hosts = [a, machines.add('b'), machines.add('c')]
    const once = machines.add('once')
    const services = composeServices()
    const location = await etcdLocation()
    const endpoint = location.replace(/:\d+$/, '')
    const local = (text = ''): string =>
      text
        .replaceAll('$$', '$')
        .replace('etcd-config etcd', `etcd-config ${location}`)
        .replace('//etcd:2379', `//${endpoint}`)
        .replace('--address $host', '--address 127.0.0.1')
        .replace('/hosts/$host', '$(printenv home_$host)')
        .replace('/nodes/etcd', `/nodes/${endpoint.replace(':', '-')}`)
        .replaceAll('/engine/', `${once.folder}/`)
    const runOnce = async ({ command }: { readonly command: readonly string[] }): Promise<void> => {
      assert.deepEqual(command.slice(0, 2), ['sh', '-ec'])
      const env = Object.fromEntries(hosts.map(({ name, home }) => [`home_${name}`, home]))
      const { code, stderr } = await once.shell(`set -e\n${local(command[2])}`, { env })
      assert.equal(code, 0, stderr)
    }
    for (const isFirst of [true, false]) {
      await runOnce(services.configure)
      await using stack = new AsyncDisposableStack()
      const ca = readFileSync(local('/engine/nodes/ca.pem'), 'utf8')
      const etcd = new EtcdNode(endpoint, ca, services.etcd.command.slice(1), local(services.etcd.working_dir))
      stack.defer(() => etcd.kill())
      await Promise.all([etcd.start(), runOnce(services.enrol)])
      assert.equal((await a.run(argsOf(healthCheck))).code, 1)
      const serving = hosts.map((host) => new Serving(host, services[host.name as 'a' | 'b' | 'c'].command))
      for (const host of hosts) await untilPasses(host, healthCheck)
      await assertMembers(a, hosts)
      if (isFirst) await a.output(['mkdir', '/kept'])
      else assert.match(await a.output(['ls']), /kept/)
      await Promise.all(serving.map((each) => each.stop()))
    }
  })

  test('of the manifests enrol three pods, and each comes back after it was drained and stopped', async () => {
    await using machines = new Machines()
    const { a: laptop } = machines
    const config = await laptop.json<EtcdConfig>(['etcd-config', await etcdLocation()])
    assert.deepEqual(podOf('etcd.yaml').containers[0].command, ['etcd', '--config-file', 'etcd.yaml'])
    await machines.startNode(config, 0)
    laptop.write('etcd/engine-password', 'a long random password\n')
    const { initContainers, containers } = podOf('hosts.yaml')
    const [{ args, readinessProbe, lifecycle }] = containers
    const start = async (pod: Machine): Promise<Serving> => {
      const local = (word: string): string =>
        word
          .replace('$(POD_NAME).shop', '127.0.0.1')
          .replace('$(POD_NAME)', pod.name)
          .replace('etcd://etcd:2379', config.address)
          .replace('=/engine/', `=${join(laptop.folder, 'etcd')}/`)
      await pod.output(argsOf(initContainers[0].args.map(local)))
      const serving = new Serving(pod, args)
      await untilPasses(pod, readinessProbe.exec.command)
      return serving
    }
    const pods = [0, 1, 2].map((index) => machines.add(`shop-${index}`))
    const serving = await Array.fromAsync(pods, start)
    for (const [index, pod] of sample([...pods.entries()]).toReversed()) {
      await pod.output(argsOf(lifecycle.preStop.exec.command))
      await serving[index]?.stop()
      serving[index] = await start(pod)
      await assertMembers(pod, pods)
    }
    await Promise.all(serving.map((each) => each.stop()))
  })
})
