/** What the programs of a home expect of Linux, on two real mounts: ctime, pipes, sockets, holes, and moved folders. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { join, type System } from '../../src/cardumen.ts'
import { Mount } from '../../src/files/node/mount/mount.ts'
import { isThorough } from '../support/effort.ts'
import { slowWithFuse } from '../support/fuse.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const preamble = `import errno, mmap, os, random, socket, stat, subprocess, sys, time
a, b, local = sys.argv[1:]
os.chdir(a)
def failure(call, *given):
 try: call(*given)
 except OSError as error: return errno.errorcode[error.errno]
def sh(line): return subprocess.check_output(line, shell=True, text=True).strip()
`

describe('a mounted home', slowWithFuse, () => {
  const stack = new AsyncDisposableStack()
  let system: System
  let folders: string[]
  before(async () => {
    const scratch = stack.use(temporaryFolder()).path
    const home = `${scratch}/home`
    system = stack.use(await join({ home }))
    await system.offerDirectory()
    const mounts = ['a', 'b'].map(async (name) => stack.use(await Mount.at(`${scratch}/${name}`, { home })).folder)
    folders = [...(await Promise.all(mounts)), scratch]
  })
  after(() => stack.disposeAsync())

  async function python(program: string): Promise<string> {
    return (await promisify(execFile)('python3', ['-c', preamble + program, ...folders])).stdout.trim()
  }

  it('advances ctime with each change, on both mounts, and keeps it otherwise', async () => {
    const changes = await python(`
sh('echo one > timed')
def ctimes(): return [os.stat(f'{mount}/timed').st_ctime_ns for mount in (a, b)]
lines = ['echo two > timed', 'touch -d 1985-10-26 timed', 'touch -d 2100-01-01 timed', 'chmod 600 timed', 'truncate -s 1 timed',
 'mv timed away; mv away timed', 'ln timed twin', 'echo >> twin', 'rm twin', 'exec 3>> other 4>> timed; echo >&3; echo >&4',
 'cp -p timed next; mv next timed']
for line in lines:
 before = ctimes()
 sh(line)
 after = ctimes()
 assert before[0] < after[0] == after[1] <= time.time_ns(), (line, before, after)
 sh(f'cat timed {b}/timed')
 assert ctimes() == after, line
print(len(lines))`)
    assert.equal(changes, '11')
  })

  it('links to a name that the other mount has just removed', async () => {
    const output = await python(`
sh('echo new > source; echo old > taken; cat taken')
os.unlink(f'{b}/taken')
os.link('source', 'taken')
print(sh(f'rm source; cat {b}/taken'))`)
    assert.equal(output, 'new')
  })

  it('splits off a linked name that moves to another folder, while the file is open and mapped', async () => {
    const output = await python(`
os.mkdir('archive')
for moved, kept in ('one', 'two'), ('two', 'one'):
 sh('rm -f one two')
 with open('one', 'w+b', buffering=0) as file:
  file.write(b'old')
  os.stat('one')
  os.link('one', 'two')
  with mmap.mmap(file.fileno(), 3) as mapped:
   mapped[:] = b'new'
   os.rename(moved, 'archive/copy')
  with open('archive/copy', 'a') as copy: copy.write('-moved')
  file.write(b'-kept')
 print(sh(f'for mount in {a} {b}; do cd $mount; cat {kept} archive/copy; stat -c %h {kept} archive/copy; done | xargs'))`)
    const shown = 'new-keptnew-moved1 1 new-keptnew-moved1 1'
    assert.equal(output, `${shown}\n${shown}`)
  })

  it("refuses a link between folders so that Python's Maildir renames instead", async () => {
    const output = await python(`
import mailbox
key = mailbox.Maildir('mail').add('Subject: tea')
print(mailbox.Maildir(f'{b}/mail')[key]['Subject'], failure(os.link, f'mail/new/{key}', 'letter'))`)
    assert.equal(output, 'tea EPERM')
  })

  it('splits its hard links by a command', async () => {
    const command = `'${process.execPath}' '${fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))}'`
    const output = await python(`
sh('echo one > linked; ln linked second')
print(sh(f"cd /; CARDUMEN_HOME={local}/home ${command} collect --split-links"))
print(sh('echo two >> linked; cat second; stat -c %h linked second'))`)
    assert.equal(output, 'Replaced 1 hard link with copies.\none\n1\n1')
  })

  it('has pipes and sockets, which keep their ends through changes by the other mount', async () => {
    const output = await python(`
os.mkfifo('pipe', 0o600)
reader = os.open('pipe', os.O_RDWR)
server = socket.socket(socket.AF_UNIX)
server.bind('socket')
server.listen()
for name in 'pipe', 'socket':
 os.chmod(f'{b}/{name}', 0o640)
 os.rename(name, name + '.moved')
sh('echo piped > pipe.moved')
client = socket.socket(socket.AF_UNIX)
client.connect('socket.moved')
client.send(b'sent')
print(os.read(reader, 5).decode(), server.accept()[0].recv(4).decode())
os.chdir(b)
print(sh('stat -c "%A %s" pipe.moved socket.moved; find . -maxdepth 1 -type p'))
print(failure(socket.socket(socket.AF_UNIX).connect, 'socket.moved'), failure(os.mknod, 'device', stat.S_IFCHR, 259))`)
    assert.equal(output, 'piped sent\nprw-r----- 0\nsrw-r----- 0\n./pipe.moved\nECONNREFUSED EPERM')
    assert.equal(await system.files.text('/pipe.moved'), '/dev/null/cardumen-pipe')
  })

  it('reports only zeros as holes, and each large hole, whether the changes are stored, spooled or mapped', async () => {
    const steps = isThorough ? 300 : 40
    const checked = await python(`
random.seed(1)
size = 8 << 20
file = os.open('sparse', os.O_RDWR | os.O_CREAT)
os.ftruncate(file, size)
model = bytearray(size)
def check(file):
 found, end, dataBytes = bytearray(size), 0, 0
 while failure(os.lseek, file, end, os.SEEK_DATA) != 'ENXIO':
  start = os.lseek(file, end, os.SEEK_DATA)
  end = os.lseek(file, start, os.SEEK_HOLE)
  found[start:end] = os.pread(file, end - start, start)
  dataBytes += end - start
 assert found == model
 assert max(dataBytes, os.fstat(file).st_blocks * 512) < size / 8
for step in range(${steps}):
 at, data = random.randrange(size - 9000), random.randbytes(random.choice([1, 4096, 9000]))
 kind = random.choice(['write', 'write', 'map', 'cut', 'sync'])
 if kind in ('write', 'map'): model[at:at + len(data)] = data
 if kind == 'write': os.pwrite(file, data, at)
 if kind == 'map':
  mapped = mmap.mmap(file, size)
  mapped[at:at + len(data)] = data
 if kind == 'cut':
  os.ftruncate(file, at)
  os.ftruncate(file, size)
  model[at:] = bytes(size - at)
 if kind == 'sync':
  os.fsync(file)
  with open(f'{b}/sparse') as other: check(other.fileno())
 check(file)
os.close(file)
sh(f'cp {b}/sparse copy; cp copy {local}/copy; mkdir unpacked; tar -cS copy | tar -xC unpacked')
for path in 'copy', f'{local}/copy', f'{b}/unpacked/copy': check(os.open(path, os.O_RDONLY))
print(step + 1)`)
    assert.equal(checked, String(steps))
  })

  it('lets a program continue in a folder that the other mount has moved', async () => {
    const output = await python(`
os.makedirs('project/src/old')
os.chdir('project/src')
os.makedirs(f'{b}/unseen/below')
for count, (source, target) in enumerate([('project', 'renamed'), ('renamed', 'unseen/below/project')]):
 os.rename(f'{b}/{source}', f'{b}/{target}')
 assert not os.path.exists(f'{a}/{source}')
 with open('old/draft', 'w') as file: file.write(target)
 os.rename('old/draft', '../result')
 os.chmod('..', 0o700 + count)
 while count == 0 and failure(os.getcwd): time.sleep(0.01)
 if count == 0: print(os.path.relpath(os.getcwd(), a))
 print(sh(f'cd {b}/{target}; stat -c %a .; cat result'))`)
    assert.deepEqual(output.split('\n'), ['renamed/src', '700', 'renamed', '701', 'unseen/below/project'])
  })
})
