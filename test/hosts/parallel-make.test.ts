/** `make` and stored programs on three hosts. The host b has no FUSE, and c refuses code. `C_FILES` sets the project's size. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { join, type System } from '../../src/cardumen.ts'
import { type Ended, ended } from '../cli/fixtures/sandbox.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { isThorough, needing } from '../support/effort.ts'
import { slowWithFuse } from '../support/fuse.ts'
import { type Machine, Machines } from './enrolment/fixtures/machines.ts'

const sourceCount = Number(process.env['C_FILES'] ?? (isThorough ? 200 : 40))
const hasTools = ['make', 'cc'].every((tool) => existsSync(`/usr/bin/${tool}`))
const withTools = needing(hasTools ? undefined : 'A build needs make and gcc: apt-get install make gcc libc6-dev')

/** The host c hangs in the second half of the build, with half an object written, until the test kills it. */
function project(): Record<string, string> {
  const parts = Array.from({ length: sourceCount - 1 }, (_, index) => index + 1)
  return {
    ...Object.fromEntries(parts.map((n) => [`${n}.c`, `#include <parts.h>\nint f${n}(int x) { return x * ${n}; }\n`])),
    'parts.h': parts.map((n) => `int f${n}(int);\n`).join(''),
    '0.c': `#include <stdio.h>\n#include <parts.h>\nint main(void) { printf("%d", ${parts.map((n) => `f${n}(FACTOR)`).join(' + ')}); }\n`,
    Makefile: `export FACTOR = 2
sum: 0.o ${parts.map((n) => `${n}.o`).join(' ')}
\t@cc -o $@ $^
%.o: %.c parts.h
\t@echo "$$HOST $$(stat -fc %T .)"; \\
\tif [ "$$HOST" = c ] && [ $* -ge ${sourceCount >> 1} ]; then echo half > $@; echo hanging >&2; sleep 600; fi; \\
\tcc -O1 -g -ffile-prefix-map=$(CURDIR)=. -I$(CURDIR) -DFACTOR=$$FACTOR -c -o $@ $<
`,
  }
}

describe('three hosts', slowWithEtcd, () => {
  let machines: Machines
  let a: Machine
  let c: Machine
  let system: System
  before(async () => {
    delete process.env['HOST']
    machines = new Machines()
    a = await machines.init()
    const b = await machines.join('b')
    c = await machines.join('c')
    for (const [host, env] of [
      [a, {}],
      [b, { CARDUMEN_FUSE: 'no' }],
      [c, { CARDUMEN_ACCEPT_CODE: 'no' }],
    ] as const) {
      await host.output(['down'])
      await host.output(['up', '--members', '1'], {
        env: { ...env, HOST: host.name, CARDUMEN_SHARED_VARIABLES: 'HOST' },
      })
    }
    system = await join({ home: a.home, leaseTtlMs: 120_000 })
    a.use(system)
  })
  after(() => machines[Symbol.asyncDispose]())

  async function store(folder: string, texts: Readonly<Record<string, string>>): Promise<void> {
    const put = ([name, text]: [string, string]) => system.files.put(`${folder}/${name}`, text, { parents: true })
    await Promise.all(Object.entries(texts).map(put))
  }

  function inShell(folder: string, line: string): Promise<Ended> {
    const shell = a.start(['shell', folder, '-c', line], { env: { SHELL: '/bin/sh' } })
    shell.stdin?.end()
    return ended(shell)
  }

  it('treat a stored module as code that the caller has sent', async () => {
    const text = `import { writeFileSync } from 'node:fs'\nwriteFileSync('out', process.env.HOST + ('permission' in process))`
    await store('/code', { 'main.mjs': text })
    const runOn = async (host: string, module = 'main.mjs'): Promise<string> => {
      const program = await system.run(module, { systemFolder: '/code', on: `${host}.m1` })
      assert.equal((await program.exit).code, 0, await program.stderr.text())
      return await system.files.text('/code/out')
    }
    assert.equal(await runOn('b', a.write('sent.mjs', text)), 'btrue')
    assert.equal(await runOn('a'), 'afalse')
    assert.equal(await runOn('b'), 'btrue')
    await assert.rejects(runOn('c'), /refuses code from other hosts/)
    await assert.rejects(system.exec('./main.mjs', { systemFolder: '/code', on: 'c' }), /refuses code/)
  })

  describe('seen from a shell', slowWithFuse, () => {
    it('keep its working folder for exec and run', async () => {
      await store('/notes', { 'a.txt': 'b\na\n', 'host.mjs': 'console.log(process.env.HOST)' })
      const line = `cardumen exec --on b sort -o b.txt a.txt && cardumen exec -t --on c cat "$PWD/b.txt" &&
        cardumen run --on b.m1 host.mjs`
      const { stdout, stderr } = await inShell('/notes', line)
      assert.equal(stdout, 'a\r\nb\r\nb\n', stderr)
    })

    it('run the recipes of a nested make, and report one that fails', withTools, async () => {
      await store('/nested', {
        Makefile: 'all:\n\t$(MAKE) -C sub\n',
        'sub/Makefile': 'all:\n\tcat ../word; echo $$HOST; exit 5\n',
        word: 'on ',
      })
      const { stdout, stderr } = await inShell('/nested', 'make -sj2 SHELL=cardumen-sh')
      assert.match(stdout, /^on [abc]\n$/, stderr)
      assert.match(stderr, /Error 5/)
      assert.doesNotMatch(stderr, /jobserver/)
    })

    it('pass on the signals of a recipe', async () => {
      await store('/signals', { 'recipe.sh': 'trap "exit 7" TERM; echo ready >&2; sleep 600 & wait' })
      const shell = a.start(['shell', '/signals', '-c', 'exec cardumen-sh recipe.sh'])
      const ending = ended(shell)
      shell.stderr?.on('data', (text) => String(text).includes('ready') && shell.kill('SIGTERM'))
      assert.equal((await ending).code, 7)
    })

    it('build a C project to the same bytes as one machine, while one is killed', {
      ...withTools,
      timeout: 900_000,
    }, async (test) => {
      const local = joinPath(a.folder, 'local')
      mkdirSync(local)
      for (const [name, text] of Object.entries(project())) a.write(`local/${name}`, text)
      assert.equal((await a.shell('make -j2 -C local')).code, 0)
      await store('/sum', project())

      const build = a.start(['shell', '/sum', '-c', 'make -j8 SHELL=cardumen-sh && make -q && ./sum'])
      let killed: Promise<void> | undefined
      const ending = ended(build)
      build.stderr?.on('data', (text) => {
        if (String(text).includes('hanging')) killed ??= c.switchOff()
      })
      const { code, stdout, stderr } = await ending
      await killed
      assert.equal(code, 0, stderr)
      assert.match(stderr, /The recipe runs again/)
      const lines = stdout.split('\n')
      assert.equal(Number(lines.pop()), sourceCount * (sourceCount - 1))
      assert.equal(lines.length, sourceCount)
      const places = Map.groupBy(lines, (line) => `${line[0]} ${line.includes('fuse') ? 'mount' : 'copy'}`)
      test.diagnostic([...places].map(([place, recipes]) => `${place}: ${recipes.length}`).join(', '))
      assert.deepEqual([...places.keys()].toSorted(), ['a mount', 'b copy', 'c mount'])
      for (const name of readdirSync(local))
        assert.ok(readFileSync(joinPath(local, name)).equals(await system.files.read(`/sum/${name}`)), name)
    })
  })
})
