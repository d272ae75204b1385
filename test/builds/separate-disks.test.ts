/** `cardumen-sh` on the host a, which runs no programs. The other hosts see neither its folder nor its mount. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync } from 'node:fs'
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Mount } from '../../src/files/node/mount/mount.ts'
import { type Ended, ended } from '../cli/fixtures/sandbox.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { type Machine, Machines } from '../hosts/enrolment/fixtures/machines.ts'
import { needing, onlyIf, type SkipOptions } from '../support/effort.ts'
import { slowWithFuse } from '../support/fuse.ts'
import { projects } from './fixtures/projects.ts'

const pathOf = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url))
const asRoot = onlyIf(process.getuid?.() === 0, 'as root')
const make = 'make -sj4 SHELL=cardumen-sh'

function withTools(tools: readonly string[]): SkipOptions {
  const missing = ['make', 'cc', ...tools].find((tool) => !existsSync(`/usr/bin/${tool}`))
  return needing(missing && `${missing} is missing: ".ci/full builds" installs it`)
}

describe('a build', [slowWithFuse, slowWithEtcd].find(({ skip }) => skip !== false) ?? asRoot, () => {
  let machines: Machines
  let a: Machine
  let mount: Mount
  let folders = 0
  before(async () => {
    machines = new Machines()
    a = await machines.init()
    const script = `#!/bin/sh\nexec "${process.execPath}" "${pathOf('../../src/cli/sh-main.ts')}" "$@"\n`
    chmodSync(a.write('cardumen-sh', script), 0o755)
    // Without a project around the state folder, as in a container.
    await a.shell('rm package.json')
    mount = await Mount.at(join(a.folder, 'deep/files'), { home: a.home })
  })
  after(async () => {
    await mount.close()
    await machines[Symbol.asyncDispose]()
  })

  /** Adds a host for the current suite. `disk` has the options of the empty disk that it sees in place of a's. */
  function withHost(name: string, { disk = 'rw', fuse = '', arch = process.arch } = {}): void {
    let stop: () => Promise<unknown>
    before(async () => {
      const { home, folder } = await machines.join(name)
      const hiding = [
        '-m',
        'sh',
        '-c',
        `umount -l "$0/deep/files" && mount -t tmpfs -o ${disk} none "$0" && exec "$@"`,
        a.folder,
      ]
      const worker = spawn('unshare', [...hiding, process.execPath, pathOf('fixtures/worker.ts'), arch], {
        cwd: folder,
        env: {
          ...process.env,
          CARDUMEN_HOME: home,
          CARDUMEN_FUSE: fuse,
          WORKER: name,
          CARDUMEN_SHARED_VARIABLES: 'WORKER',
        },
        stdio: ['pipe', 'pipe', 'inherit'],
      })
      stop = () => Promise.all([once(worker, 'exit'), new Promise((resolve) => worker.stdin.end(resolve))])
      await once(worker.stdout, 'data')
    })
    after(() => stop())
  }

  async function folderWith(files: Readonly<Record<string, string>>): Promise<string> {
    const folder = join(mount.folder, `project-${++folders}`)
    for (const [name, text] of Object.entries(files)) {
      await mkdir(dirname(join(folder, name)), { recursive: true })
      await writeFile(join(folder, name), text)
    }
    return folder
  }

  function start(cwd: string, line: string): ReturnType<typeof spawn> {
    const env = { ...process.env, CARDUMEN_HOME: a.home, PATH: `${a.folder}:/usr/bin:/bin` }
    return spawn('/bin/sh', ['-ec', line], { cwd, env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
  }

  async function run(folder: string, line: string): Promise<Ended> {
    const end = await ended(start(folder, line))
    assert.equal(end.code, 0, end.stderr)
    return end
  }

  function itBehavesLikeLocalMake(host: string): void {
    it('has $(SHELL) with its input, by name and by path, and the umask', async () => {
      const folder = await folderWith({ Makefile: 'all:\n\techo $$WORKER | $(SHELL) script\n', script: 'cat; umask' })
      const { stdout } = await run(folder, `umask 027; ${make}; make -s SHELL=${a.folder}/cardumen-sh`)
      assert.equal(stdout, `${host}\n0027\n`.repeat(2))
    })

    it("writes down and prints the caller's paths", async () => {
      const folder = await folderWith({ Makefile: 'say:\n\tpwd -P\nout:\n\tpwd -P > out; echo once >> log\n' })
      assert.equal((await run(folder, `${make} say; ${make} out; cat out log`)).stdout, `${folder}\n${folder}\nonce\n`)
    })

    it('keeps each line of a shared log once', async () => {
      const folder = await folderWith({ Makefile: '1 2 3 4:\n\techo $@ >> log; touch $@\n' })
      assert.equal(
        (await run(folder, `${make} 1 2 3 4; ls; sort log`)).stdout.replaceAll('\n', ''),
        '1234Makefilelog1234',
      )
    })

    it('names a host that lacks a tool', async () => {
      const { code, stderr } = await ended(start(mount.folder, 'mkdir -p empty; cd empty; cardumen-sh -c no-such-cc'))
      assert.equal(code, 127)
      assert.match(stderr, new RegExp(`on the host ${host}. A command is missing`))
    })

    it('leaves a target due after Ctrl-C, whether it was new or old', async () => {
      const Makefile = `out: Makefile\n\ttrap 'exit 1' INT; exec > out; echo half; sh -c 'exec 1>&2; echo begun; exec sleep 600'\n`
      const slowly = `out: Makefile\n\t${process.execPath} -e 'console.log(1); console.error(1); setTimeout(() => {}, 6e5)' > out\n`
      for (const files of [{ Makefile }, { Makefile: slowly }, { out: 'old', Makefile: slowly }]) {
        const folder = await folderWith(files)
        const build = start(folder, `exec ${make}`)
        const ending = ended(build)
        build.stderr?.once('data', () => process.kill(-Number(build.pid), 'SIGINT'))
        await ending
        assert.equal((await ended(start(folder, 'make -q'))).code, 1)
        assert.deepEqual(
          (await readdir(folder)).filter((name) => name !== 'out'),
          ['Makefile'],
        )
      }
    })

    it('leaves no target of a recipe that was killed', async () => {
      const folder = await folderWith({ Makefile: 'out:\n\techo half > out; kill -9 $$$$\n' })
      assert.equal((await run(folder, `${make} || ls`)).stdout, 'Makefile\n')
    })
  }

  it('has the files at a new path in a root folder that its user cannot write', async () => {
    const folder = (await folderWith({ word: 'found' })).slice(mount.folder.length)
    const script = `import { execFileSync } from 'node:child_process'
      import { Mount } from '${pathOf('../../src/files/node/mount/mount.ts')}'
      const mount = await Mount.private({ home: '${a.home}' })
      const { file, args } = mount.commandLine('sh', ['-c', 'pwd -P; cmp word /no-other${folder}/word && cat word'], { path: '${folder}', mountPoint: '/no such/files', otherMountPoints: ['/no-other'] })
      try { execFileSync(file, args, { stdio: 'inherit' }) } finally { await mount.close() }`
    const line = `mount --rbind /tmp /tmp && mount --rbind "$0" "$0" && mount -o remount,bind,ro / &&
      exec unshare -U --map-user=1000 --map-group=1000 "$@"`
    const args = ['-m', 'sh', '-c', line, a.folder, process.execPath, a.write('enter.mjs', script)]
    const { stdout, stderr } = spawnSync('unshare', args, { encoding: 'utf8' })
    assert.equal(stdout, `/no such/files${folder}\nfound`, stderr)
  })

  describe("on a host with FUSE that cannot create the caller's path", withTools([]), () => {
    withHost('b', { disk: 'ro' })
    itBehavesLikeLocalMake('b')
  })

  describe('on a host without FUSE', withTools([]), () => {
    withHost('c', { fuse: 'no' })
    itBehavesLikeLocalMake('c')
  })

  describe('on hosts of several kinds', () => {
    withHost('d')
    withHost('e', { fuse: 'no' })
    withHost('f', { arch: 'mips' })

    it('finds their architecture, load and memory in /system/hosts', async () => {
      for (const [host, arch] of Object.entries({ a: process.arch, f: 'mips' }))
        assert.match(
          await readFile(`${mount.folder}/system/hosts/${host}`, 'utf8'),
          new RegExp(`architecture: ${arch}\ncores: \\d+\nload: [\\d.]+\nfreeMemoryMegabytes: \\d+\n`),
        )
    })

    for (const [name, { tools, files, configure, results }] of Object.entries(projects))
      it(`gives the bytes of a local one with ${name}, and follows a changed header`, withTools(tools), async () => {
        const out = join(await folderWith(files), 'out')
        await mkdir(out)
        await run(out, `${configure}; make -s; sha256sum ${results} > sums; make -s clean`)
        const { stderr } = await run(out, `${make}; sha256sum -c sums >&2`)
        assert.equal(stderr.match(/host f is passed over: its architecture is mips/g)?.length, 1, stderr)
        assert.doesNotMatch(stderr, /run here|runs again|jobserver/)
        assert.equal((await run(out, `echo '#define N 2' > ../lib/n.h; ${make} >&2; ./main`)).stdout, '2')
      })
  })
})
