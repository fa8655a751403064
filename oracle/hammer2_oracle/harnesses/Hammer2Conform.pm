package Hammer2Conform;

# Connects a Perl port of hammer2_cluster_resolve(), or a whole cluster, to `hammer2-cluster conform`.
#
#     use lib '.';
#     use Hammer2Conform;
#
#     sub decide {
#         my ($question) = @_;
#         ... call your resolve ...
#         return { outcome => 'ok', focus => 0, error => 0, flags => 0x3304 };
#     }
#
#     exit Hammer2Conform::serve('my port', '0.1', 'original', \&decide);
#
#     $ hammer2-cluster conform -- perl port.pl
#
# The argument is a hash:
#     slots         a list; undef for an empty slot, else { pfs_type => 6, mirror_tid => 7, error => 0 }
#     pfs_nmasters  0..255, or undef: the cluster has no PFS, its pmp is NULL
#     focus         the initial focus: a slot, 'foreign' (a chain that is not a member), or undef
#     flags         the initial cluster flags
# The result is a hash of outcome ('ok', or a failed assertion such as 'kkassert:L510'), focus, error, flags.
#
# To test a cluster, pass a constructor as the fifth argument. For each scenario it gets a list of 'master' and 'slave',
# and pfs_nmasters. It returns an object with the methods put(name, content), remove(name), get(name), fail(node, at),
# crash(node, at), reconnect(node), resync() and status(), which lists 'synchronized', 'behind' or 'away' for each node.
# A method dies with $Hammer2Conform::REFUSED if it had no effect, and with $UNKNOWN if it may take effect later.
# The sixth argument lists capabilities: 'clients' adds the client (0 or 1) to the arguments of put, remove and get;
# 'replace' needs a method replace(node), which restarts a node with empty media.
#
# Needs a Perl with 64-bit integers, and only core modules.

use strict;
use warnings;
use JSON::PP ();

our $PROTOCOL = 1;
our ($REFUSED, $UNKNOWN) = (\'refused', \'unknown');
my %DEFAULT = (at => 'now', client => 0);
my %ENDING = (get => 'read', status => 'shown', put => 'acknowledged', remove => 'acknowledged');
my %FIELDS = (put => ['name', 'content', 'client'], remove => ['name', 'client'], get => ['name', 'client'],
    reconnect => ['node'], replace => ['node'], fail => ['node', 'at'], crash => ['node', 'at'], resync => [], status => []);

# Answer requests until the oracle sends stop, and return the exit status. $semantics names the port's repairs:
# 'original' (none), 'repaired' (recommended), '+name,..' or '-name,..'.
# Either $resolve or $begin may be undef.
sub serve {
    my ($name, $version, $semantics, $resolve, $begin, $capabilities) = @_;
    my $json = JSON::PP->new->utf8;
    my $introduction = {
        protocol => $PROTOCOL, name => $name, language => 'Perl', version => $version,
        parts => [$resolve ? 'resolve' : (), $begin ? 'scenarios' : ()], semantics => $semantics,
        capabilities => $capabilities // [],
    };
    my $cluster;
    local $| = 1;
    while (my $line = <STDIN>) {
        my $message = $json->decode($line);
        return 0 if exists $message->{stop};
        my $said;
        if (exists $message->{start}) {
            $said = { started => $introduction };
        } elsif ($begin && exists $message->{scenario}) {
            $cluster = $begin->($message->{scenario}{nodes}, $message->{scenario}{pfs_nmasters});
            $said = { run => $message->{run}, result => { ended => 'done' } };
        } elsif ($cluster && exists $message->{step}) {
            $said = { run => $message->{run}, result => _stepped($cluster, $message->{step}) };
        } elsif ($resolve && exists $message->{resolve}) {
            $said = { run => $message->{run}, result => [map { _answered($_, $resolve) } @{ $message->{resolve} }] };
        } else {
            $said = { run => $message->{run}, skipped => "this port supports only @{[join ' and ', @{ $introduction->{parts} }]}" };
        }
        print $json->encode($said), "\n";
    }
    print STDERR "Hammer2Conform: the oracle exited without sending stop\n";
    return 2;
}

sub _stepped {
    my ($cluster, $step) = @_;
    my $do = $step->{do};
    my @came = eval { $cluster->$do(map { $step->{$_} // $DEFAULT{$_} } @{ $FIELDS{$do} }) };
    if (my $why = $@) {
        die $why unless ref $why && ($why == $REFUSED || $why == $UNKNOWN);
        return { ended => $$why };
    }
    my $result = { ended => $ENDING{$do} // 'done' };
    $result->{content} = $came[0] if $do eq 'get';
    $result->{nodes} = [@came] if $do eq 'status';
    return $result;
}

sub _answered {
    my ($asked, $resolve) = @_;
    my @slots = map { defined $_ ? { pfs_type => $_->[0], mirror_tid => $_->[1], error => $_->[2] } : undef } @{ $asked->{s} };
    my $answer = $resolve->({
        slots => \@slots, pfs_nmasters => $asked->{m}, focus => $asked->{p}, flags => $asked->{f},
    });
    my $focus = $answer->{focus};
    $focus += 0 if defined $focus && $focus ne 'foreign';    # force a JSON number
    return { o => $answer->{outcome} // 'ok', F => $focus, e => $answer->{error} + 0, g => $answer->{flags} + 0 };
}

1;
