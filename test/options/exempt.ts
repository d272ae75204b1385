/** What the tests do not try. Each pattern is matched against a text such as `System.queue 1.rate.perMs`. */
const notPassedByPrograms: readonly RegExp[] = [
  // These are reachable through a type, but only Cardumen calls them.
  /^(Member|RunClient|Engine|Crypto|Ownership|Listeners|Audit|Probed|CallMeter|Joins|ObjectStore|Issuer|Owned|Recorded)\./,
  /^(\w+Events|ModuleVersion|ModuleSurroundings|JobServer|JobChannel|RunServer|Clock|Random|DiskFile|Scenario)\./,
  /^(Reach|RunOutput|RunStore|SystemTime|LimitsReview|WorkParts|SharedStore|ChildProcess|PeriodicTasks|Staging)\./,
  /^new (System|RunServer|ThreadLocal|Organisation|SharedStruct|AtomicFields|LockCustomer|UserThread|StructViews)\b/,
  /^new (OrderedLock|UserChannel|UserSemaphore|CountingSemaphore|RowClasses|BoundedQueue|Actuator\(run)\b/,
  // A program implements these, and Cardumen passes the numbers.
  /^(ObjectHooks|Parameter|Algorithm|Claim|Problem|Model|Machine|ExplorationModel|OperationShape|ServeWorkOptions)\./,
  /^(FileSource|MemberProgram|VirtualProgram|TraceHook|Foresight|Outlook|ThreadErrorHandler|Serve|ClientOperation)\b/,
  /^(Holdable|Lockable|Middleware|Registers|(Transaction)?UndoOption)\./,
  /^ErasureOptions\.onProgress |^Runs\.erase 1\.databases\./,
  // These types are tried through the functions that take them.
  /^type (?!(ServiceCall|ObjectCall|Serve|ObjectServe|Schedule|Map|TestRun|Crash)Options)|^type MapOptions 0\.(offset|capa)/,
]

const numbers: readonly RegExp[] = [
  // Data, identifiers and positions are neither times nor counts.
  /^(check(?!Journals)[A-Z]\w+|pairEvents|saveJournal|drawSchedule|Protocol\.draw|new Actuator|new Sensor) 0/,
  /^(checkExecutions|address|incarnation|seededRandom|HistoryRecorder\.record|Actuator\.act|Files\.narrow|Directory\.chmod) /,
  /^(SharedArray\.(?!bytesNeeded)|SharedStruct\.|RegisterFile\.|SharedRegisters\.|BakeryLock\.|Served\.(capab|revoke))/,
  /\.(expected|masks|masksMax|rights|nameRights|parameterRights|BYTES_PER_ELEMENT|startsFrom)\b|^replay [^0]/,
  /\.(process|key|value|result|invokedAt|returnedAt|invokedTime|returnedTime)$/,
  // These are fields of a definition, and are tried where it is made.
  / 0\.objects\.|^(System|ThinSystem)\.(publish|subscribe|readTopic|subscription|map) 0/,
  // These share their check with a function that is tried: the blocking waits with the awaited ones, for example.
  /^(R?Lock|RWLock|OrderedLock|LockCustomer|Semaphore)\.(acquire|hold)(Read|Write)? /,
  /^((Barrier|Event|Condition)\.wait(For)?|BoundedQueue\.(put|take)|Ring\.(read|write)|Channel\.receive|Thread\.join|Once\.(call|run)) /,
  /^(UnstorableFunction\.with|ThinSystem\.publish|Arrival\.serve|ConnectedGateway\.close|defineScenario|replay) /,
  /^(Monitor\.within|ResourceClient\.request(Async)?|Runs\.completeToken) \d\.timeoutMs/,
  // Scripts of faults, algorithms and the scheduler's priorities have their own checks and tests.
  /^(SimulationWorld\.inject|underProblem|LabEffects\.setTimer) |^protocol 0\.machine|\.(delay|sync)\.|\.set\w*Priority /,
  // `durable/defaults.test.ts` tries the defaults of a work, which share the checks of starts, steps and queues.
  /\.defaults\.|^type WorkOptions /,
  // A delay that is not valid leaves the pause to the backoff.
  /^new RetryAfterError /,
  // These need a partner or a network.
  /^(RemoteSocket\.setTimeout 0|Protocol\.run 1\.quietMs|Actuator\.report 0\.missesMax)$/,
  // The number of customers is always two.
  /^new (Dekker|Peterson)Lock /,
]

const names: readonly RegExp[] = [
  // Only Cardumen calls these.
  /^(Caller|ExpectedVersion|Origins|Tracer)\.|^ModuleFactory |^new (RemoteProgram|RemoteSocket)\b/,
  // Definitions, histories, results and errors are data, to which a program may add its own fields.
  /\.(isBare|client|unexplained)$|\.machine\.| 0\.objects\b|^(Thin)?System\.(publish|subscribe|readTopic|subscription) 0/,
  /^(check(?!Journals|Crashes)[A-Z]\w+|saveJournal|explore|replay|Protocol\.draw|drawSchedule|SimulationWorld\.check) 0/,
  /^(underProblem|HistoryRecorder\.record|new CardumenError|new RetryAfterError|Files\.install|SimulationWorld\.clients) |\.logger\.|\.objects\.parameterRights$/,
  // The command line reads faults and configuration files too, and warns of the fields that it ignores.
  /^(SimulationWorld\.inject|defineConfig) /,
  // These share their check with a function that is tried.
  /^(UnstorableFunction\.with|ThinSystem\.publish|Arrival\.serve|ConnectedGateway\.close|Actuator\.report) |\.defaults\./,
  // These need a network.
  /^(RemoteNetwork\.\w+|attachConnection) /,
]

export function isExempt(kind: 'numbers' | 'names', subject: string, path: string): boolean {
  return [...notPassedByPrograms, ...{ numbers, names }[kind]].some((pattern) => pattern.test(`${subject} ${path}`))
}
