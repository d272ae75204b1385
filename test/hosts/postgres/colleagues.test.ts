/**
 * Several people on one machine. Each has a home folder, and a user namespace that gives it another user id, so these
 * tests also run where only one user may open /dev/fuse.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { type Ended, Sandbox } from '../../cli/fixtures/sandbox.ts'
import { needing } from '../../support/effort.ts'
import { slowWithFuse } from '../../support/fuse.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'

const main = fileURLToPath(new URL('../../../src/cli/main.ts', import.meta.url))
const userIds = { ana: 62_101, ben: 62_102, eva: 62_103 }
const anasPath = '/mnt/cardumen-files'
const withPython = needing(existsSync('/usr/bin/python3') ? undefined : 'python3 is missing')

describe(
  'colleagues on one machine',
  [slowWithFuse, needsPostgres].find(({ skip }) => skip !== false) ?? withPython,
  () => {
    const bensHost = `lab-${userIds.ben}`
    let postgres: TestPostgres
    let sandbox: Sandbox
    let join: string
    let bensJoin: Ended
    before(async () => {
      postgres = await TestPostgres.start()
      sandbox = new Sandbox()
      writeFileSync(`${sandbox.folder}/cardumen`, `#!/bin/sh\nexec "${process.execPath}" "${main}" "$@"\n`, {
        mode: 0o755,
      })
      join = `cardumen join '${postgres.newSystem()}' --name lab --members 1`
      await outputOf('ana', `CARDUMEN_ACCEPT_CODE=no ${join}`)
      bensJoin = await as('ben', `exec 200> high; flock 200; flock low ${join}`)
      const script = String.raw`mkdir study && cd study && python3 -m venv --without-pip venv
      printf '#!%s\nimport sys; print(sys.prefix)\n' "$PWD/venv/bin/python" > prefix.py
      chmod +x prefix.py && ln -s "$PWD/prefix.py" venv/bin/prefix`
      await outputOf('ana', 'cardumen shell', script)
    })
    after(async () => {
      for (const [person, id] of Object.entries(userIds)) {
        await sandbox.run(['down'], { env: { CARDUMEN_HOME: `${sandbox.folder}/${person}/.cardumen` } })
        rmSync(`/tmp/cardumen-files-${id}`, { recursive: true, force: true })
      }
      await sandbox[Symbol.asyncDispose]()
      await postgres[Symbol.asyncDispose]()
    })

    function as(person: keyof typeof userIds, LINE: string, input = ''): Promise<Ended> {
      const HOME = `${sandbox.folder}/${person}`
      mkdirSync(HOME, { recursive: true })
      const env = { HOME, LINE, CARDUMEN_HOME: '', SHELL: '/bin/sh', PATH: `${sandbox.folder}:/usr/bin:/bin` }
      const id = userIds[person]
      return sandbox.shell(`unshare --map-user=${id} --map-group=${id} bash -ec "$LINE"`, {
        workingFolder: HOME,
        env,
        input,
      })
    }

    async function outputOf(...args: Parameters<typeof as>): Promise<string> {
      const { code, stdout, stderr } = await as(...args)
      assert.equal(code, 0, stderr)
      return stdout
    }

    it('join with the same line, and offer its cores once', async () => {
      assert.match(bensJoin.stderr, /has already joined this machine as "lab"/)
      assert.match(await outputOf('ben', join), new RegExp(`the host "${bensHost}"[^]*already running`))
      const hosts = JSON.parse(await outputOf('ben', 'cardumen ps --hosts --json')) as {
        host: string
        offered: { cores: number }
      }[]
      assert.deepEqual(
        hosts.flatMap(({ host, offered }) => (offered.cores > 0 ? host : [])),
        ['lab'],
      )
    })

    it('leave no lock of their join with its members', async () => {
      assert.equal(await outputOf('ben', 'flock -n low flock -n high echo free'), 'free\n')
    })

    it('are told of a name that is in use, and keep nothing of that join', async () => {
      const { stderr } = await as('eva', `CARDUMEN_HOST_NAME=lab ${join.replace('--name lab', '')}`)
      assert.match(stderr, /"lab" is already in use/)
      assert.equal(await outputOf('eva', 'find . -name "*.json"'), '')
    })

    it("keep a venv on each other's hosts, however a program names it", async () => {
      for (const command of [
        `sh -c '. venv/bin/activate; python3 prefix.py'`,
        `-e PATH=${anasPath}/study/venv/bin:/usr/bin prefix`,
        `${anasPath}/study/venv/bin/python prefix.py`,
      ])
        assert.equal(
          await outputOf('ana', `cardumen exec --in /study --on ${bensHost} ${command}`),
          `${anasPath}/study/venv\n`,
        )
    })

    it('get no other program instead from a host that refuses stored code', async () => {
      const { stderr } = await as(
        'ben',
        'cardumen exec --in /study --on lab -e PATH=venv/bin:/usr/bin python3 prefix.py',
      )
      assert.match(stderr, /PATH leads to \/study\/venv\/bin\/python3, but this member refuses code/)
    })

    it('can choose a common path, and keep the paths that they have stored', async () => {
      const common = `${sandbox.folder}/shared`
      const script = `. venv/bin/activate
      cardumen exec -d --name sweep -n 1 --at-once 1 --on ${bensHost} sh -c '(pwd -P; prefix) > seen' >&2
      cardumen wait sweep >&2; cat seen; cardumen exec --on ${bensHost} prefix; cardumen exec --folder / prefix`
      const { stdout, stderr } = await as('ana', `cardumen shell /study --mount-point ${common}`, script)
      assert.equal(stdout, `${common}/study\n${`${anasPath}/study/venv\n`.repeat(2)}`, stderr)
      assert.match(stderr, /Here "prefix" is [^]*--in\s+FOLDER/)
      assert.equal(
        await outputOf('ben', `ls ${common}; cardumen exec --in / --on lab ls ${common}/study/seen`),
        `${common}/study/seen\n`,
      )
    })
  },
)
