# Runs a command as the subreaper of all its descendants, for owned-command.ts: perl own-processes.pl PRCTL GRACE_S COMMAND...
#
# Linux gives an orphan to its nearest subreaper, so no process escapes by a new session or an empty environment. Node cannot make
# that system call, and would not reap the orphans.
#
# Descriptor 4 leads to the caller. Its end, also by the caller's death, ends every process. These lines are written to it:
#   status N                    the command's wait status
#   survivor PID FILE COMMAND   a process that had to be ended, with its variable TEST_FILE; the fields are separated by tabs
#   cpu SECONDS                 the CPU time of all processes
use strict;
use POSIX qw(WNOHANG);

my ($prctl, $grace_s, @command) = @ARGV;
my $set_child_subreaper = 36;
my $poll_s = 0.05;
my $term_s = 3;
my $kill_s = 20;

open(my $caller, '+<&=', 4) or die "Descriptor 4 is not open: $!\n";
syscall($prctl + 0, $set_child_subreaper, 1, 0, 0, 0);
my $child = fork() // die "Cannot start $command[0]: $!\n";
if ($child == 0) {
  exec { $command[0] } @command;
  print STDERR "Cannot start $command[0]: $!\n";
  POSIX::_exit(127);
}
$SIG{PIPE} = 'IGNORE';
# A handler makes select return at once, so an orphan does not remain a zombie.
$SIG{CHLD} = sub { };
my ($has_exited, $is_told_to_end);
$SIG{TERM} = $SIG{INT} = $SIG{HUP} = sub { $is_told_to_end = 1 };

wait_while(sub { !$has_exited && !$is_told_to_end });
wait_while(sub { !$is_told_to_end }, $grace_s);
if (my @survivors = descendants()) {
  report('survivor', $_, test_file_of($_), command_of($_)) for @survivors;
  # On SIGTERM, a process can still unmount its folders and remove its files.
  kill $_, @survivors for qw(TERM CONT);
  wait_while(sub { 1 }, $term_s);
  wait_while(sub { kill 'KILL', descendants(); 1 }, $kill_s);
}
my (undef, undef, $user_s, $system_s) = times;
report('cpu', $user_s + $system_s);

# Returns when no process is left, the condition is false, or the time has passed.
sub wait_while {
  my ($condition, $timeout_s) = @_;
  my $start_s = uptime();
  while (reap() && $condition->() && !(defined $timeout_s && uptime() - $start_s > $timeout_s)) {
    my $readable = '';
    vec($readable, fileno($caller), 1) = 1 unless $is_told_to_end;
    $is_told_to_end = 1 if select($readable, undef, undef, $poll_s) > 0;
  }
}

# Returns whether a process is left.
sub reap {
  my $pid;
  while (($pid = waitpid(-1, WNOHANG)) > 0) {
    next if $pid != $child || $has_exited;
    $has_exited = 1;
    report('status', $?);
  }
  return $pid == 0;
}

sub descendants {
  my %children;
  for my $pid (map { m{(\d+)$} } glob('/proc/[0-9]*')) {
    push @{ $children{$1} }, $pid if text_of("/proc/$pid/stat") =~ /^.*\) \S (\d+)/s;
  }
  my @found = @{ $children{$$} // [] };
  for (my $index = 0; $index < @found; $index++) {
    push @found, @{ delete $children{ $found[$index] } // [] };
  }
  return @found;
}

sub test_file_of { text_of("/proc/$_[0]/environ") =~ /(?:^|\0)TEST_FILE=([^\0]*)/ ? $1 : '' }
sub command_of { text_of("/proc/$_[0]/cmdline") =~ s/[\0\s]+/ /gr =~ s/ $//r }
sub uptime { (split ' ', text_of('/proc/uptime'))[0] }
sub report { syswrite($caller, join("\t", @_) . "\n") }

# Empty if the process has ended meanwhile.
sub text_of {
  open(my $file, '<', $_[0]) or return '';
  local $/;
  return <$file> // '';
}
