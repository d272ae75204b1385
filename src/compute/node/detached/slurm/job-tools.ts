/**
 * The commands that a script for Slurm expects, as scripts for `sh`: `srun`, `scontrol` and `module`.
 *
 * A batch script goes on after a failed command. So a tool that cannot do what is asked ends the whole job, whose process id
 * is in CARDUMEN_JOB_PID.
 */

const head = `#!/bin/sh
refuse() {
  echo "cardumen: $1" >&2
  # The message must reach its file first, and the script must not go on while its processes are killed.
  sleep 1
  kill -KILL "$CARDUMEN_JOB_PID"
  sleep 60
  exit 1
}
`

/** The most input that `srun` copies for its tasks. */
const inputBytesMax = 2 ** 30

/**
 * Runs in front of each task, on its host. `mpiexec` gives its input only to the first task, and MPICH leaves the others
 * waiting forever. They read the copy that `$1` names. Where it is missing their reads fail, so that no task takes its
 * input for empty.
 */
const task = `SLURM_PROCID=\${PMI_RANK:-\${OMPI_COMM_WORLD_RANK:-$0}}
SLURM_LOCALID=\${MPI_LOCALRANKID:-\${OMPI_COMM_WORLD_LOCAL_RANK:-$0}}
if [ "$CARDUMEN_GANG_HOSTS" ]; then
  SLURMD_NODENAME=$(echo "$CARDUMEN_GANG_HOSTS," | cut -d, -f$((CARDUMEN_RANK + 1)))
  SLURM_NODEID=$(($(echo "$SLURM_JOB_NODELIST" | tr , "\\n" | grep -nxF "$SLURMD_NODENAME" | cut -d: -f1) - 1))
fi
if [ "$SLURM_GPUS_PER_TASK" ]; then
  first=$((SLURM_LOCALID * SLURM_GPUS_PER_TASK))
  CUDA_VISIBLE_DEVICES=$(echo "$CUDA_VISIBLE_DEVICES," | cut -d, -f$((first + 1))-$((first + SLURM_GPUS_PER_TASK)))
fi
if [ "$SLURM_PROCID" != 0 ]; then
  if [ -r "$1" ]; then exec <"$1"; else exec 0>/dev/null; fi
fi
shift
exec "$@"`

/** Options that take a value, and only tune how the job's own cores are used. */
const tuning =
  '-[AJKmp]|--accel-bind|--account|--cpu[-_]bind|--distribution|--gpu-bind|--gpus*|--gres|--hint|--job-name|--jobid|--mem*|--mpi|--ntasks-per-core|--ntasks-per-socket|--partition|--threads-per-core'

/**
 * Several tasks start through `mpiexec` if there is one, so that those of an MPI program form one job. A task gets no
 * `SLURM_STEP_ID` or `SLURM_STEP_NUM_TASKS`, by which MPI would take it for one that Slurm has started.
 */
const srun = `${head}
job_tasks=$SLURM_NTASKS tasks= nodes= per_node= hosts= label= output= error=
while :; do
  case $1 in --) shift; break ;; -*) option=$1; shift ;; *) break ;; esac
  value=
  case $option in
  --*=*) value=\${option#*=} option=\${option%%=*} ;;
  -[AcDeJKmnNopw]?*) value=\${option#??}; option=\${option%"$value"} ;;
  -K) ;;
  -[cDenNow]|--chdir|--cpus-per-task|--error|--export|--nodelist|--nodes|--ntasks*|--output|${tuning}) value=$1; shift ;;
  esac
  case $option in
  -n|--ntasks) tasks=$value ;;
  -N|--nodes) nodes=\${value%-*} ;;
  --ntasks-per-node|--tasks-per-node) per_node=$value ;;
  -w|--nodelist) hosts=$value ;;
  -c|--cpus-per-task) SLURM_CPUS_PER_TASK=$value ;;
  -D|--chdir) cd "$value" || refuse "srun cannot enter $value." ;;
  -o|--output) output=$value ;;
  -e|--error) error=$value ;;
  -l|--label) label=yes ;;
  --export) [ "$value" = ALL ] || refuse "srun cannot obey --export=$value. Set the variables in the script." ;;
  -[Quv]|--exact|--exclusive|--kill-on-bad-exit|--overlap|--quiet|--unbuffered|--verbose|--wait|${tuning}) ;;
  *) refuse "srun cannot obey $option here. Remove it from the script." ;;
  esac
done
[ $# -gt 0 ] || refuse "srun has no command."
case $output$error in *%*) refuse "srun cannot obey a pattern in --output or --error. Redirect in the task instead." ;; esac
[ -z "$output" ] || exec >"$output" 2>&1
[ -z "$error" ] || exec 2>"$error"
[ -z "$CARDUMEN_RANK_IS_TASK" ] || exec "$@"
if [ -n "$hosts" ]; then nodes=$(echo "$hosts" | tr , '\\n' | wc -l)
elif [ -n "$nodes" ] && [ "$nodes" != "$SLURM_NNODES" ]; then hosts=$(echo "$SLURM_JOB_NODELIST" | cut -d, -f"1-$nodes"); fi
[ "\${nodes:-1}" -le "$SLURM_NNODES" ] || refuse "srun asks for $nodes nodes, and the job has $SLURM_NNODES."
if [ -z "$tasks" ] && [ -n "$per_node$hosts" ]; then tasks=$((\${nodes:-$SLURM_NNODES} * \${per_node:-1})); fi
tasks=\${tasks:-$SLURM_NTASKS}
[ -z "$nodes" ] || per_node=\${per_node:-$(((tasks + nodes - 1) / nodes))}
export SLURM_NTASKS=$tasks SLURM_NPROCS=$tasks
task='${task}'
if [ "$tasks" = 1 ] && [ "\${hosts:-$SLURMD_NODENAME}" = "$SLURMD_NODENAME" ]; then exec sh -c "$task" 0 /dev/stdin "$@"; fi
input=$0.input.$$
# A job with one task may be attached to a terminal, whose input does not end.
if [ "$job_tasks" != 1 ] && [ "$tasks" != 1 ]; then
  head -c ${inputBytesMax} >"$input" || refuse "srun cannot copy its input for the tasks."
  [ "$(wc -c <"$input")" -lt ${inputBytesMax} ] || refuse "srun takes less than 1 GiB of input. Let the tasks open the file."
  [ -s "$input" ] || { rm "$input"; input=/dev/null; }
  exec <"$input"
fi
case $(mpiexec --version 2>/dev/null </dev/null) in
*HYDRA*)
  if [ "$SLURM_NNODES" = 1 ]; then hosts= per_node=; fi
  exec mpiexec -n "$tasks" \${hosts:+-hosts "$hosts"} \${per_node:+-ppn "$per_node"} \${label:+-prepend-pattern '%r: '} sh -c "$task" 0 "$input" "$@" ;;
*Open*) [ "$SLURM_NNODES" != 1 ] || exec mpiexec -n "$tasks" --oversubscribe \${label:+--tag-output} sh -c "$task" 0 "$input" "$@" ;;
esac
[ "$SLURM_NNODES" = 1 ] || refuse "srun needs MPICH's mpiexec to start tasks on other hosts. Install it, or ask for one node."
[ -z "$label" ] || refuse "srun needs mpiexec for --label. Remove that option."
pids= code=0 number=0
exec 3<&0
while [ "$number" -lt "$tasks" ]; do
  sh -c "$task" "$number" "$input" "$@" <&3 3<&- &
  pids="$pids $!" number=$((number + 1))
done
for pid in $pids; do wait "$pid" || code=$?; done
exit "$code"
`

/** A host's name in the pool need not be known to DNS. Scripts connect to what this prints, so it is then the address. */
const scontrol = `${head}
case "$1 $2" in
'show hostname'|'show hostnames') ;;
show*) echo "cardumen: scontrol knows only \\"show hostnames\\" here." >&2; exit 1 ;;
*) refuse "scontrol $1 has no counterpart inside a program. Remove it from the script." ;;
esac
for host in $(echo "\${3:-$SLURM_JOB_NODELIST}" | tr , ' '); do
  at=$(echo "$CARDUMEN_GANG_HOSTS" | tr , '\\n' | grep -nxF "$host" | head -n 1 | cut -d: -f1)
  if [ -z "$at" ] || getent hosts "$host" >/dev/null; then echo "$host"
  else echo "$CARDUMEN_GANG_ADDRESSES," | cut -d, -f"$at"; fi
done
`

/** A shell that has real modules has a function of this name, which goes first. */
const module = `${head}
while case $1 in -*) ;; *) false ;; esac; do shift; done
case $1 in
load|add) shift ;;
swap|switch) shift $(($# - 1)) ;;
''|purge|reset|list|unload|rm|del|use|unuse|avail|spider|show) exit 0 ;;
esac
[ "$CARDUMEN_MODULES" != installed ] || exit 0
for wanted; do
  case $wanted in -*) continue ;; */*) version=\${wanted#*/} ;; *) version= ;; esac
  name=\${wanted%%/*} version=\${version%%-*} found=
  lower=$(echo "$name" | tr A-Z a-z)
  for each in "$name" "$lower" "\${lower}3"; do
    path=$(command -v "$each") || continue
    if [ -z "$version" ] || "$path" --version </dev/null 2>&1 | grep -qwF -- "$version"; then found=$path; break; fi
  done
  [ -n "$found" ] || refuse "This shell has no modules, and no installed program matches $wanted. If this host has what the script needs, submit it with -e CARDUMEN_MODULES=installed. If it has modules, begin the script with #!/bin/bash -l."
  echo "cardumen: The module $wanted is taken to be $found." >&2
done
`

export const jobTools: Readonly<Record<string, string>> = { srun, scontrol, module, ml: module }
