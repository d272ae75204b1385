/** An executable that runs. Signals reach it or its whole tree, and when it ends, so does every process of that tree. */
import type { ChildProcess as NodeChild } from 'node:child_process'
import type { Readable } from 'node:stream'
import type {
  ChildProcess,
  ExecutableTerms,
  ExitStatus,
  ProcessEvents,
  ProcessUsage,
  SignalName,
} from '../../../platform/processes.ts'
import { onChildExit } from '../../../os/child-exit.ts'
import { ProcessTree } from '../../../os/process-tree.ts'
import { forgetStopped, noteStopped } from '../../../os/tree-waker.ts'
import { type ChildStreams, hostedChild } from './hosted-child.ts'
import { TreePriority } from './priority.ts'
import { Terminal } from './pseudo-terminal.ts'
import { ExitGrace } from './exit-grace.ts'
import { TreeLimits } from './tree-limits.ts'

const stopTimeoutMsDefault = 2_000
const stopCheckMs = 50
/** More than the pipes and their streams can hold. Only a child that has left the tree can write beyond it. */
const lastOutputBytesMax = 4 * 1_048_576
/** These reach the children too, as from a terminal. The others go to the executable alone, as from `kill`. */
const treeSignals: ReadonlySet<SignalName> = new Set(['SIGINT', 'SIGQUIT', 'SIGSTOP', 'SIGCONT', 'SIGKILL'])

export function supervised(
  child: NodeChild,
  pid: number,
  streams: ChildStreams,
  tree: ProcessTree,
  terms: ExecutableTerms,
  events: ProcessEvents,
): ChildProcess {
  const { priority: firstPriority, terminal: size, supervisor, stopTimeoutMs = stopTimeoutMsDefault } = terms
  const priority = new TreePriority(pid, tree)
  if (firstPriority !== 'normal') priority.setSession(firstPriority)
  const terminal = size && new Terminal(child.stdio[3] as Readable)
  const grace = new ExitGrace(tree, stopTimeoutMs, streams.inputInode, events)
  const signalAll = (name: SignalName): void => {
    if (name === 'SIGTERM') grace.onAskedToStop()
    if (name === 'SIGSTOP' && supervisor !== undefined) noteStopped(tree, pid)
    tree.signal(name)
  }
  const limits = new TreeLimits(tree, terms, stopTimeoutMs, signalAll)
  let hasExited = false
  let usage: ProcessUsage | undefined
  const exited = new Promise<ExitStatus>((settle) => {
    onChildExit(child, function onExit(status) {
      const remaining = tree.remaining()
      if (grace.continues(status, remaining)) {
        setTimeout(onExit, stopCheckMs, status)
        return
      }
      hasExited = true
      usage = limits.close()
      priority.close()
      tree.end(remaining)
      forgetStopped(tree)
      streams.stdin.destroy()
      boundLastOutput(streams)
      // The exit is reported after the output. Reading the rest now keeps it from waiting for a reader.
      hosted.resumeOutput()
      settle({ ...status, ...(limits.reached !== undefined && { limit: limits.reached }) })
    })
  })
  const hosted = hostedChild(streams, exited, events)
  return {
    ...hosted,
    pid,
    pauseOutput() {
      if (!hasExited) hosted.pauseOutput()
    },
    signal(name) {
      // The output may be read long after the exit, when the id already belongs to another process.
      if (hasExited) return
      if (terminal !== undefined && !['SIGSTOP', 'SIGCONT', 'SIGKILL'].includes(name)) terminal.signal(name)
      else if (treeSignals.has(name) || (name === 'SIGTERM' && supervisor !== undefined)) signalAll(name)
      else child.kill(name)
    },
    resize(next) {
      if (!hasExited) terminal?.resize(next)
    },
    setPriority: (level) => priority.set(level),
    usage: () => usage,
  }
}

/** An escaped child must not fill the memory of a member that no longer pauses the output. */
function boundLastOutput({ stdout, stderr }: ChildStreams): void {
  const readBytes = (): number => stdout.bytesRead + stderr.bytesRead
  const bytesAtExit = readBytes()
  for (const output of [stdout, stderr])
    output.on('data', () => {
      if (readBytes() - bytesAtExit > lastOutputBytesMax) output.destroy()
    })
}
