/**
 * The table of error codes, from which `npm run reference` writes docs/reference/errors.md.
 *
 * The text of a code is its cause, and the comment above it is its cure. A cure is a comment so that programs do not
 * load it. A comment that begins with "#" opens a section of the page.
 */

/** Every code that a `CardumenError` can carry, with a one-line explanation. Codes may be added, but never renamed. */
export const errorCodes = {
  // # Calls
  // Check `executed`: with `unknown`, the call may have run or may still run. Allow more time, or make the operation
  // idempotent.
  'timed-out': 'No answer within timeoutMs.',
  // For a call, nothing: `executed` says whether it had started. In a durable function,
  // [clean up](docs/guides/durable/durable-functions.md#cleaning-up), and throw the error on.
  cancelled: 'The caller cancelled the call through its AbortSignal, or the run was cancelled.',
  // Call less often, serve with a higher `concurrency` or a larger `mailbox`, or start another server under the same
  // name. For a value of a [system that is still joining](docs/guides/durable/system-in-a-step.md#which-member-it-is),
  // use `await join()`.
  'try-again': 'The server had no room (TA) until the deadline; the call did not run.',
  // The server of the capability was closed, or its process died. A server with an `identity` comes back; otherwise get
  // a new capability.
  'address-unknown': 'No live member serves this port (AU).',
  // For a service, start a member that serves it with `{ name }`, in the same system and state folder. For a path,
  // `list` its directory. A row may exist but be hidden from the columns that your capability has.
  'name-unknown': 'No server is registered under this name, or the directory shows no row with this name.',
  // `executed` says whether the call may have run. Idempotent operations go to another server automatically; for
  // others, you decide.
  'member-died': 'The member that had the call died, or closed before the call ended.',
  // Ask the server for the result in another way, since the call is not repeated. This happens if a caller leaves very
  // many replies unacknowledged.
  'reply-lost': 'The call ran, but its reply is no longer kept.',
  // Start servers on more members, or find out why their results differ: a time or a random number in the result is
  // enough.
  'no-majority': 'Too few replicas of a call gave the same answer.',
  // The server runs another version of the service. Update both.
  'operation-unknown': 'The service has no operation with this name.',
  // The service lacks the hook for it (`objects` of `serve`). Or ask the service itself, which is object 0.
  'operation-unsupported': 'The object does not offer this standard operation.',
  // Get a new one. It may have been altered, belong to another system, or be of a server that restarted without an
  // `identity`.
  'capability-refused': 'The capability is not one that this server gave out, or is bound to another member.',
  // Get a new one. If it should still be valid, compare the clocks of the machines: the server's clock counts.
  'capability-expired': 'The capability was genuine, but it has expired.',
  // Ask for a new one. Revoking the one that it was narrowed from, or all of its object, has this effect too.
  'capability-revoked': 'The capability was genuine, but it was revoked.',
  // Copy the whole text again. It starts with `cap:` and has no spaces.
  'capability-invalid': 'The text is not a valid capability: it may be cut off or mistyped.',
  // Ask for one that was narrowed less.
  'right-missing': 'The capability does not grant the right, or the operation, that the call needs.',
  // Find the program that uses capabilities that are refused; `cardumen status` of the server names its peers. Valid
  // capabilities still work.
  throttled: 'The caller was refused too often in a short time; this call was refused unread.',
  // The message says which part, or that a stream was called for one result. Nothing ran.
  'input-refused': 'The argument does not fit the input schema of the operation.',
  // The operation ran. Correct the server or the schema.
  'output-refused': 'The result does not fit the output schema of the operation.',
  // Read `cause`.
  'handler-failed': 'The handler, or the function called, threw; cause has its error with its remote stack.',
  // Replace the part that the message names with [something that can be sent](docs/reference/values.md).
  'cannot-travel':
    'A value contains something that cannot be sent: a function, a symbol, a promise, an instance with methods or getters.',
  // Send it in parts. [Limits](docs/reference/limits.md) has the numbers.
  'too-large': 'A message or value is over its limit.',

  // # Links
  // `cardumen doctor` checks what connections need. Between hosts, the message
  // [names the cause](docs/reference/protocols/links-between-hosts.md#certificates).
  unreachable: 'No link to the member could be made.',
  // Run the same release of Cardumen on all members, or two neighbouring ones.
  'handshake-refused': 'The peer has another protocol version, system or identity.',
  // Another program uses the socket, or the versions differ. A new link is made automatically.
  'frame-refused': 'The peer sent bytes that are not a valid frame; the link was closed.',

  // # Joining and the state folder
  // Choose another name, or leave it out.
  'name-taken': 'A live member, or a host, of the system already has this name.',
  // Names of members and services consist of `a-z 0-9 . _ -` and start with a letter or digit. For a row in a
  // directory, the message says what is wrong; see [names](docs/guides/naming/directory.md#names).
  'name-invalid': 'The name is not valid.',
  // The message names the option and the values that it accepts.
  'option-invalid': 'An option has an invalid value.',
  // Join again.
  closed: 'The system, link or engine was closed by this program.',
  // Correct the permissions of the folder, or choose another with `home` or `CARDUMEN_HOME`.
  'state-unwritable': 'The state folder cannot be created, entered or written.',
  // Upgrade Cardumen, or use another state folder.
  'state-newer': 'The state folder, or the system in the engine, was written by a newer version of cardumen.',
  // [Convert it](docs/guides/operations/upgrading.md#the-procedure). `join` does that by itself.
  'state-older': 'An earlier release has stored the system, and this command does not convert it.',
  // Give the process [the system's key](docs/guides/operations/encryption.md). A restored system has the key that it had at
  // the backup.
  'encryption-key-wrong': 'The system is encrypted, and the process has no key or another key.',
  // Stop all processes, and [run `cardumen encrypt`](docs/guides/operations/encryption.md#encrypt-an-existing-system). Repeat
  // the command if it was interrupted.
  'encryption-pending': 'The process has a key, but the values of the system are not encrypted yet.',
  // [Restore a backup](docs/guides/operations/back-up-and-restore.md). A single row of durable work can be
  // [removed](docs/reference/durable-work.md#damaged-rows). Otherwise, without a backup, move the state
  // folder away and join again; the system then starts empty.
  'state-damaged': 'The stored state is not valid, belongs to another system, or was removed or replaced while open.',
  // Start another host, end its [drain](docs/guides/operations/run-in-production.md#drain-a-host), or let the service
  // that the message names run on another host.
  'drain-refused': 'The work of a host would have nowhere to go.',
  // End the members with `cardumen down` on every host, and stop the programs that joined by themselves. Repeat a
  // [restore or migration](docs/guides/operations/back-up-and-restore.md) that was interrupted.
  'state-in-use':
    'The state cannot be replaced or opened: members are running, it belongs to another system, or it has moved.',
  // Stop or upgrade the member that the message names; `cardumen status` lists all of them.
  // Skipping a release needs a stop of every member, and so does [the upgrade to this one](docs/guides/operations/upgrading.md#the-procedure).
  'release-mismatch': 'A live member runs a release of Cardumen that cannot work beside this one.',
  // Make room; in etcd, with [`cardumen work runs --purge`](docs/guides/operations/run-in-production.md#space-in-etcd).
  // Existing data stays readable, and leases are still renewed.
  'disk-full': 'The disk of the state folder is full, or the engine is out of space.',
  // Do not acknowledge anything that depended on it. Write it again to another file, and check the disk.
  'disk-failed': 'A disk operation failed; data that was not synced counts as lost.',
  // Check the [endpoint, credentials and rights](docs/guides/files/files.md#reach-the-bucket) of this process;
  // the message has the server's answer. Then try again.
  'store-failed': 'The shared store of files and large values did not answer, or refused the request.',
  // Start the hosts that are down, or restore a backup. `cardumen doctor` names the runs that need it.
  'content-missing': 'Neither the shared store nor a running host has an intact copy of a file or large value.',
  // [Restore it](docs/guides/compute/segments.md#what-a-death-loses) to its last flush, and map it again.
  'segment-lost': 'The member that owned a segment of shared memory died with writes that were not flushed.',
  // Check the source, and send it again from the start.
  'digest-mismatch': 'The bytes of a file do not have the SHA-256 that was expected.',
  // Repeat it when nothing writes to the file.
  'file-changed': 'A file on disk changed while it was read.',
  // Read the message and `cause`. Bring back the database, or a majority of etcd's nodes; members reconnect by
  // themselves.
  'engine-failed': 'An operation of the engine failed.',
  // Correct the URL or the password. A host that was expelled from etcd needs a new token.
  'engine-refused': 'PostgreSQL or etcd refused the user, the password or a permission.',
  // Run `cardumen up`, or check `home` and `CARDUMEN_ENGINE`.
  'system-absent': 'No system is running in this state folder, or the engine has none at this address.',
  // Copy the whole text, from `join:` to its end.
  'token-invalid': 'The text is not a valid join token: it may be cut off or mistyped.',
  // Create a new one with `cardumen token create`.
  'token-refused': 'The join token was used, has expired, was revoked, or belongs to another system.',
  // Set the wrong clock, and repeat the command.
  'clock-wrong': 'The clocks of two hosts differ by more than an hour.',

  // # Gateways
  // Copy the whole text, from `invite:` to its end.
  'invitation-invalid': 'The text is not a valid invitation to a gateway: it may be cut off or mistyped.',
  // Wait for as long as the message says, or ask for a grant with a larger [quota](docs/guides/http/gateway.md#quotas).
  'quota-exceeded': 'The partner has used up the calls or bytes that its grant allows for now.',

  // # The TCP server
  // Use a name that the network offers. If the message names an address, check the host's DNS, or add the address to
  // [the offer](docs/guides/members/tcp-server.md#what-is-allowed).
  'destination-refused':
    'The network does not offer this destination, or its host name leads to an address that is not allowed.',
  // Connect again; bytes that were written last may not have arrived.
  'connection-failed': 'A connection of the TCP server could not be made, broke, or was closed.',

  // # Engine
  // List again, and watch from there; read the events without `after`.
  compacted: 'The revision to watch from, or the offset to read events after, is older than what is kept.',
  // What you held under the lease is gone. Stop acting on it, and take a new lease. A call also fails with it if its
  // server could not renew its lease meanwhile: check `executed`.
  'lease-lost': 'The lease has ended.',
  // Split it, and protect the parts with a condition; or give etcd the flag that the hint names.
  'transaction-too-large': 'A transaction has over 128 operations, or too many objects or bytes.',
  // Keep the bytes in a file, and only its name in the engine.
  'value-too-large': 'A value is over 1 MiB, or a key over 4 KiB.',

  // # Ports, objects and the directory
  // Close the server that the message names, or use another identity. A member can also serve a service with `state`
  // only once.
  'port-taken': 'A live member already serves this identity.',
  // Call `system.accept` in the member that is to [take the service](docs/guides/members/move-a-service.md).
  'move-refused': 'The member is not alive, does not accept the service, or refused it; the service has not moved.',
  // Remove the names that lead to it.
  'object-unknown': 'The server has no such object, or has destroyed it.',
  // Correct the handler, the schema or the migration.
  'state-refused':
    'The state of a durable object does not fit its schema, would lose a field, or a migration threw; nothing was stored.',
  // Give each call a key of its own.
  'key-reused':
    'The key belongs to a call of another operation, or with another argument, or to a transaction with other calls.',
  // Choose another name, or `replace` the row with the version that `lookup` returns. The row may be one that you
  // cannot see.
  'name-exists': 'The directory already has a row with this name.',
  // Look it up again, and decide again.
  'name-clash': 'A row was not as the change expected; nothing was changed.',
  // `list` the directories on the path. In `install`, `move` and `lookupMany`, all paths must lead through directories
  // of one server, which it can open itself.
  'not-a-directory': 'A component of the path is not a directory.',
  // `cardumen info PATH` says what it is. Choose another path, or remove this one.
  'wrong-kind': 'The path or capability leads to another kind of object, such as a semaphore instead of a lock.',
  // Declare the schedule without that queue, or remove it.
  'queue-in-use': 'A queue cannot be destroyed while a schedule puts its runs into it.',
  // Wait for them, or use `cardumen work queues PATH --cancel`.
  'queue-not-empty': 'A queue cannot be destroyed while it has jobs that have not ended.',
  // Remove its rows first.
  'directory-not-empty': 'Only an empty directory can be destroyed.',
  // Create subdirectories, and spread the rows.
  'directory-full': 'The directory, or one of its rows, has reached its limit.',
  // Ask for a capability of the directory with another column, or ask its owner to change the masks (`chmod`).
  'access-refused': 'The capability of the directory grants access to no column of this row.',
  // Complete a pass with `touch`, `pass` and `isLast`. Give up a pass that will never be completed with
  // `age({ abandon })`.
  'touch-unfinished': 'Ageing is refused until a complete pass of touches has finished.',
  // The program that starts this one must pass a root directory: `system.run(module, { capabilities: { root } })`.
  'root-absent': 'This process was given no root directory.',

  // # Running
  // `cause` says why. Every member must be able to read the file.
  'module-failed': 'The module could not be loaded by the thread or process that should run it.',
  // The message names host, file and [reason](docs/guides/compute/modules-on-other-hosts.md#turn-sending-off). Remove
  // the reason, or put the same version there; nothing needs a restart.
  'module-differs':
    "The host that should run the module lacks the caller's version of it, and it could not be sent there. Also: the module of a service cannot be stored with its imports.",
  // Export the function under the name that you call.
  'function-unknown': 'The module exports no function with this name.',
  // Look for `process.exit`, high memory use, or [a job that blocks the thread](docs/guides/durable/bad-jobs.md).
  // Declare it idempotent if it may run again.
  'worker-exited': 'The worker that ran the job exited or ran out of memory; it was replaced.',
  // Call the function with `start`; do not nest steps; await each call of a transaction; use `jobSystem()` only in a
  // job. Move [a write or a lock](docs/guides/durable/system-in-a-step.md#writes-between-steps) into a step.
  'not-durable':
    'A step was reached outside of a durable run or inside another step, or an effect came between steps or too late for its commit.',
  // Catch the error, and find out in another step what happened.
  'step-interrupted': 'A step marked once was cut off; it may have taken effect, and does not run again.',
  // Move all input and output into steps. A retry also gets this code if it would
  // [build on an undone step](docs/guides/durable/retry.md#retry-a-cancelled-run).
  'run-diverged': 'A durable function asked for other steps than it has recorded, with unchanged code.',
  // Choose another key, reach that run with `system.runs.get`, or
  // [replace it](docs/guides/durable/runs.md#reuse-a-key).
  'run-exists': 'The key belongs to a run of another function, or with other arguments or another carried value.',
  // `cardumen work runs` lists the runs. Raise `retentionMs` to keep them longer.
  'run-unknown': 'No run has this key: it was never started, its retention has ended, or it was purged.',
  // Read its result, retry it first, or start a new run with another key.
  'run-ended': 'The run has ended, and takes no more messages.',
  // Try again when it has ended, or cancel it with `force`.
  'run-cancelling': 'The key belongs to a run that is being cancelled, and the start cannot wait for its end.',
  // [Deal with what the error names](docs/guides/operations/personal-data.md#if-something-is-left), and repeat the erasure.
  'erasure-incomplete': 'An erasure has removed what it could, but something is left.',
  // Pass the whole result of `step.createToken`.
  'callback-unknown': 'No run has created this token, or its run was removed.',
  // Nothing: the run has the first answer.
  'callback-used': 'The token of a run was completed before.',
  // Let the run create another, or raise `expiresInMs`.
  'callback-expired': 'The token of a run has expired.',
  // `cardumen work runs KEY` lists its steps.
  'step-unknown': 'The run has no record of this step.',
  // `cardumen work runs KEY` shows why, and how to continue it.
  'run-stopped': 'The run cannot continue with the current code, and waits for a retry.',
  // Pass the transaction itself, and await the call before the commit. The system must be
  // [in the same PostgreSQL database](docs/guides/durable/database-transactions.md).
  'transaction-refused':
    'The value is not an open transaction in the database of the system, or the transaction cannot be used.',
  // Give the step `attempts`, or retry the run: it commits at most once.
  'database-failed': 'The database of a step.transaction failed, and did not say whether it had committed.',
  // `cardumen work topics NAME` lists them. The first iteration of a `subscribe` loop creates one.
  'subscription-unknown': 'The topic has no subscription of this name: it was removed, or never used.',
  // Join again, which brings the current state. If the process pauses on purpose, raise `timeLimitMs`.
  'put-out': 'The member was put out of its group: it was too slow, lost its lease, or the group was destroyed.',
  // `group.members()` lists them. Messages to one need a member with `onDirect` on a host that fits `on`.
  'group-empty': 'The group has no member that could take the message.',
  // For a daemon, read the end of its log.
  'process-failed': 'A process could not be started, or its priority could not be changed.',
  // Install it, or correct its path, its mode or the working folder.
  'executable-unavailable': 'No host can run the executable.',
  // Run it again. Usually another program has changed the same file.
  'changes-lost': 'A program has ended, but its changes to a folder of the system were not all stored.',
  // It has ended. `cardumen ps` lists the running processes.
  'process-unknown': 'No running process has this identifier.',

  // # Threads and processes of one host
  // Use the awaitable form that the message names (`acquireAsync`, `waitAsync`, …), or block in a `Thread`.
  'would-block': 'A blocking wait was requested where blocking is not allowed: on the main thread of a process.',
  // Release a lock in the thread that acquired it. Use a `Semaphore` if another thread has to release.
  'not-owner': 'Only the owner may release this lock, or use what it guards.',
  // Look for a second release. `using held = lock.hold()` releases exactly once.
  'not-held': 'A lock or resource was released more often than it was acquired. Pair each release with one acquire.',
  // Check or rebuild that data, then acquire the lock again.
  'holder-died': 'The holder died; the data it protected may be half changed. It is free again.',
  // `cause` or the message says what broke it. Call `reset()` once all parties know.
  'barrier-broken': 'A party of the barrier died, gave up or timed out; no party can pass until it is reset.',
  // Look for a release without an acquire, or raise the bound.
  'semaphore-overflow': 'The release would raise the semaphore above its limit.',
  // Stop working, or wait again. What you waited for has not changed.
  interrupted: 'Another thread ended the wait with interrupt().',
  // Release what you hold, let the others continue, and try again. The handler of an object must not call its own
  // object.
  deadlock: 'The wait is part of a cycle of waits, and was chosen to fail.',
  // Acquire the locks in the order of their ranks, or release the later one first.
  'order-violated': 'Locks must be acquired in a fixed order, and this acquire violates it.',
  // Claim the most that you will need at the start, and no more than exists.
  'claim-exceeded': 'More was requested than was claimed, or than exists.',
  // The message has the index and the length.
  'out-of-bounds': 'An index, field or length lies outside the shared memory.',
  // The message says how many bytes are needed, as does `bytesNeeded` of the class.
  'memory-too-small': 'The shared memory is too small for its purpose, or already contains something else.',
  // `close()` what you no longer use.
  'capacity-reached': 'A table of fixed size is full.',
  // Call `start()` once, then `join()` from another thread.
  'thread-state':
    'The thread or process is not in a state that allows this: not started, started twice, joining itself, or started where none can be.',
  // Read the stack in `cause`, which is that of the thread.
  'thread-failed': 'The thread ended with an error; cause has it.',
  // If it ran out of memory, raise `memoryMegabytesMax`, or share less.
  'thread-exited': 'The thread ended without a result: it was terminated, exited, or ran out of memory.',
  // The message has the end of its error output. Without `check`, the exit code is part of the result instead.
  'program-failed': 'The program was ended by a signal, or exited with a code other than 0.',
  // Create it again in a process that is alive. The data that it protected may be half changed.
  'home-lost': 'The process that owned this shared object has died, and the object with it.',

  // # Kept services
  // `cardumen service logs PATH` has its last output. Fix the cause, then upgrade or restart it.
  'service-failed': 'The service has failed too often in a row. If it has reached its limit, it is no longer started.',
  // `cardumen service logs PATH` has the output of the copy that failed.
  'upgrade-failed': 'The new version did not take over, or was rolled back; the old one goes on.',

  // # Simulation
  // Compare the line that the message names with [the format](docs/reference/simulator.md#histories).
  'history-invalid': 'A recorded history is malformed: its lines, their order or their operations are wrong.',
  // Run the command that it prints, and step through the saved trace.
  'simulation-failed': 'A claim about a simulated run is broken; the message says which, and how to repeat the run.',
  // Give the wait a deadline, or make the awaited event happen.
  'simulation-stuck': 'A simulated world waits for something that will never come.',
  // Use `simulate` or `explore` to get a run that you can repeat.
  'claim-broken': 'A live run of an algorithm in the lab broke one of its claims.',
  // The message names the rule, the file and line, and what to do instead.
  'rule-broken': 'An algorithm in the lab broke a rule for machines.',
  // The message names the call, the member that made it, and what to use instead.
  'real-world': 'Code under simulation used real time, randomness or I/O.',
  // Run `cardumen simulate` without arguments to list them.
  'scenario-unknown': 'No scenario has this name, or the module does not export one.',
  // Record the trace again. [Trace files](docs/reference/simulator.md#trace-files) describes the format.
  'trace-invalid': 'A saved trace cannot be read: it is damaged, cut off or too long, or is not a trace.',
  // Read it with that version or a later one.
  'trace-newer': 'The trace was saved by a newer version of cardumen.',
} as const

/** Identifies a kind of error. Codes are added, but never renamed. */
export type ErrorCode = keyof typeof errorCodes

export function isErrorCode(text: string): text is ErrorCode {
  return Object.hasOwn(errorCodes, text)
}
