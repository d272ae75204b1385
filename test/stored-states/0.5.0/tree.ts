/** The writer ran `build` in a mount. The reader runs it on its own disk, which says what the stored tree must be. */
import { createHash } from 'node:crypto'
import { lstat, readdir, readFile, readlink } from 'node:fs/promises'
import type { System } from 'cardumen'

export const build = String.raw`
mkdir -p sizes many bin lib/a/b/c/d empty private draft/inner names
for size in 0 1 512 4095 4096 4097 16384 16385 65536 65537 1048576 1048577 5000000; do bytes $size > sizes/$size; done
for n in $(seq 150); do echo "module $n" > many/$n.py; done
for name in one two three; do echo same > lib/$name; done
printf '\000\377\200\r\n' > lib/a/b/c/d/binary
printf '#!/bin/sh\necho ran\n' > bin/tool; chmod 755 bin/tool
(umask 077; echo secret > private/key); chmod 700 private
echo fixed > read-only; chmod 444 read-only; chmod 775 empty
ln -s tool bin/relative; ln -s relative bin/chain; ln -s /bin/sh bin/absolute; ln -s lib lib64; ln -s nowhere dangling
ln -s draft current; ln -sfn final current
for name in 'with space ' 'ñ 😀' "$(printf 'cafe\314\201')" café '%{41}' .hidden Case case "$(printf 'new\nline')" "$(printf %0255d 7)"; do echo "$name" > "names/$name"; done
for n in 1 2 3; do echo $n > next; mv next checkpoint; done
echo inside > draft/inner/file; mv draft final; mv many/7.py lib/seven.py; mv dangling lib/dangling
(exec 3> opened; echo before >&3; mv opened renamed; echo after >&3)
rm many/8.py many/9.py; mkdir many/9.py; mkdir gone; echo gone > gone/file; rm -r gone
for n in $(seq 12); do echo $n >> small.log; bytes 300$n >> large.log; done
cp sizes/1048577 patched; poke patched 1048570 ACROSS-THE-END; poke patched 7 HEAD
cp sizes/65537 shrunk; truncate -s 10 shrunk; cp sizes/512 emptied; : > emptied
echo start > sparse; poke sparse 3000000 end
echo old > dated; touch -d @1000000000.5 dated; cp -p dated lib/dated; chmod 640 lib/dated
`
export const change = String.raw`
[ "$(bin/chain) $(cat current/inner/file lib64/one | xargs)" = 'ran inside same' ]
echo more >> lib/one; rm lib/two; echo 13 >> small.log; echo 13 >> large.log; bytes 70000 >> sizes/1
poke sizes/512 100 X; poke sizes/5000000 2097150 ACROSS; poke sparse 2000000 middle; truncate -s 20 patched
mv many/1.py many/2.py; mv many final/many; mv dated private/dated; chmod 600 bin/tool lib/dated
ln -sfn lib current; rmdir empty; rm -r lib/a; echo new > final/many/8.py
`

const modeOf = (mode: number): string => (mode & 0o777).toString(8)
const fileLine = (path: string, mode: number, size: number, bytes: Uint8Array, atMs: number): string =>
  `${path} ${modeOf(mode)} ${size} ${createHash('sha256').update(bytes).digest('hex').slice(0, 16)}${path.endsWith('/dated') ? ` ${atMs}` : ''}`

/** A line for each name below the folder. */
export async function onDisk(root: string, path = ''): Promise<string[]> {
  const stat = await lstat(root + path)
  if (stat.isSymbolicLink()) return [`${path} -> ${await readlink(root + path)}`]
  if (!stat.isDirectory()) return [fileLine(path, stat.mode, stat.size, await readFile(root + path), stat.mtimeMs)]
  return [
    `${path}/ ${modeOf(stat.mode)}`,
    ...(await Array.fromAsync(await readdir(root + path), (name) => onDisk(root, `${path}/${name}`))).flat(),
  ].sort()
}

/** The same lines, without a mount. */
export async function inSystem(files: System['files'], root: string, path = ''): Promise<string[]> {
  const stat = await files.stat(root + path)
  if (stat.kind === 'folder')
    return [
      `${path}/ ${modeOf(stat.mode ?? 0o755)}`,
      ...(
        await Array.fromAsync(files.list(root + path), ({ name }) => inSystem(files, root, `${path}/${name}`))
      ).flat(),
    ].sort()
  if (stat.kind !== 'file') return [`${path} is no file`]
  if (stat.isSymbolicLink) return [`${path} -> ${await files.text(root + path)}`]
  return [
    fileLine(
      path,
      stat.mode ?? (stat.isExecutable ? 0o755 : 0o644),
      stat.sizeBytes,
      await files.read(root + path),
      stat.modifiedMs,
    ),
  ]
}
