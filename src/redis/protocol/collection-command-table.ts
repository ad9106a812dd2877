// The rows of the command table for collections. `command-table.ts` describes the columns.

export const COLLECTION_LINES = `
hdel|-3|write fast|1 1 1|RW delete||hash|2.0.0|Delete one or more hash fields
hexists|3|readonly fast|1 1 1|RO||hash|2.0.0|Determine if a hash field exists
hexpire|-6|write denyoom fast|1 1 1|RW update||hash|7.4.0|Let hash fields expire after a number of seconds
hexpireat|-6|write denyoom fast|1 1 1|RW update||hash|7.4.0|Let hash fields expire at a Unix time in seconds
hexpiretime|-5|readonly fast|1 1 1|RO access||hash|7.4.0|Get the Unix time in seconds at which hash fields expire
hget|3|readonly fast|1 1 1|RO access||hash|2.0.0|Get the value of a hash field
hgetall|2|readonly|1 1 1|RO access|nondeterministic_output_order|hash|2.0.0|Get all the fields and values in a hash
hincrby|4|write denyoom fast|1 1 1|RW access update||hash|2.0.0|Increment the integer value of a hash field by the given number
hincrbyfloat|4|write denyoom fast|1 1 1|RW access update||hash|2.6.0|Increment the float value of a hash field by the given amount
hkeys|2|readonly|1 1 1|RO access|nondeterministic_output_order|hash|2.0.0|Get all the fields in a hash
hlen|2|readonly fast|1 1 1|RO||hash|2.0.0|Get the number of fields in a hash
hmget|-3|readonly fast|1 1 1|RO access||hash|2.0.0|Get the values of all the given hash fields
hmset|-4|write denyoom fast|1 1 1|RW update||hash|2.0.0|Set multiple hash fields to multiple values
hpersist|-5|write fast|1 1 1|RW update||hash|7.4.0|Stop hash fields from expiring
hpexpire|-6|write denyoom fast|1 1 1|RW update||hash|7.4.0|Let hash fields expire after a number of milliseconds
hpexpireat|-6|write denyoom fast|1 1 1|RW update||hash|7.4.0|Let hash fields expire at a Unix time in milliseconds
hpexpiretime|-5|readonly fast|1 1 1|RO access||hash|7.4.0|Get the Unix time in milliseconds at which hash fields expire
hpttl|-5|readonly fast|1 1 1|RO access|nondeterministic_output|hash|7.4.0|Get the milliseconds until hash fields expire
hrandfield|-2|readonly|1 1 1|RO access|nondeterministic_output|hash|6.2.0|Get one or multiple random fields from a hash
hscan|-3|readonly|1 1 1|RO access|nondeterministic_output|hash|2.8.0|Incrementally iterate hash fields and associated values
hset|-4|write denyoom fast|1 1 1|RW update||hash|2.0.0|Set the string value of a hash field
hsetex|-6|write denyoom fast|1 1 1|RW update||hash|8.0.0|Set hash fields together with their expiry
hsetnx|4|write denyoom fast|1 1 1|RW insert||hash|2.0.0|Set the value of a hash field, only if the field does not exist
hstrlen|3|readonly fast|1 1 1|RO||hash|3.2.0|Get the length of the value of a hash field
httl|-5|readonly fast|1 1 1|RO access|nondeterministic_output|hash|7.4.0|Get the seconds until hash fields expire
hvals|2|readonly|1 1 1|RO access|nondeterministic_output_order|hash|2.0.0|Get all the values in a hash
lindex|3|readonly|1 1 1|RO access||list|1.0.0|Get the list element at an index
linsert|5|write denyoom|1 1 1|RW insert||list|2.2.0|Add a list element next to another
llen|2|readonly fast|1 1 1|RO||list|1.0.0|Count the elements of a list
lmove|5|write denyoom|1 2 1|RW access delete,RW insert||list|6.2.0|Move an element between the ends of two lists
lmpop|-4|write movablekeys|numkeys 1|RW access delete||list|7.0.0|Take elements from the first list that exists
lpop|-2|write fast|1 1 1|RW access delete||list|1.0.0|Take elements from the start of a list
lpos|-3|readonly|1 1 1|RO access||list|6.0.6|Find the indexes of a list element
lpush|-3|write denyoom fast|1 1 1|RW insert||list|1.0.0|Add elements at the start of a list
lpushx|-3|write denyoom fast|1 1 1|RW insert||list|2.2.0|Add elements at the start of an existing list
lrange|4|readonly|1 1 1|RO access||list|1.0.0|Get the list elements between two indexes
lrem|4|write|1 1 1|RW delete||list|1.0.0|Remove the list elements that have a given value
lset|4|write denyoom|1 1 1|RW update||list|1.0.0|Replace the list element at an index
ltrim|4|write|1 1 1|RW delete||list|1.0.0|Keep only the list elements between two indexes
rpop|-2|write fast|1 1 1|RW access delete||list|1.0.0|Take elements from the end of a list
rpoplpush|3|write denyoom|1 2 1|RW access delete,RW insert||list|1.2.0|Move the last element of a list to the start of another
rpush|-3|write denyoom fast|1 1 1|RW insert||list|1.0.0|Add elements at the end of a list
rpushx|-3|write denyoom fast|1 1 1|RW insert||list|2.2.0|Add elements at the end of an existing list
sadd|-3|write denyoom fast|1 1 1|RW insert||set|1.0.0|Add one or more members to a set
scard|2|readonly fast|1 1 1|RO||set|1.0.0|Get the number of members in a set
sdiff|-2|readonly|1 -1 1|RO access|nondeterministic_output_order|set|1.0.0|Subtract multiple sets
sdiffstore|-3|write denyoom|1 -1 1|OW update,RO access||set|1.0.0|Subtract multiple sets and store the resulting set in a key
sinter|-2|readonly|1 -1 1|RO access|nondeterministic_output_order|set|1.0.0|Intersect multiple sets
sintercard|-3|readonly movablekeys|numkeys 1|RO access||set|7.0.0|Intersect multiple sets and return the cardinality of the result
sinterstore|-3|write denyoom|1 -1 1|RW update,RO access||set|1.0.0|Intersect multiple sets and store the resulting set in a key
sismember|3|readonly fast|1 1 1|RO||set|1.0.0|Determine if a given value is a member of a set
smembers|2|readonly|1 1 1|RO access|nondeterministic_output_order|set|1.0.0|Get all the members in a set
smismember|-3|readonly fast|1 1 1|RO access||set|6.2.0|Returns the membership associated with the given elements for a set
smove|4|write fast|1 2 1|RW access delete,RW insert||set|1.0.0|Move a member from one set to another
spop|-2|write fast|1 1 1|RW access delete|nondeterministic_output|set|1.0.0|Remove and return one or multiple random members from a set
srandmember|-2|readonly|1 1 1|RO access|nondeterministic_output|set|1.0.0|Get one or multiple random members from a set
srem|-3|write fast|1 1 1|RW delete||set|1.0.0|Remove one or more members from a set
sscan|-3|readonly|1 1 1|RO access|nondeterministic_output|set|2.8.0|Incrementally iterate Set elements
sunion|-2|readonly|1 -1 1|RO access|nondeterministic_output_order|set|1.0.0|Add multiple sets
sunionstore|-3|write denyoom|1 -1 1|OW update,RO access||set|1.0.0|Add multiple sets and store the resulting set in a key
zadd|-4|write denyoom fast|1 1 1|RW update||sorted-set|1.2.0|Add one or more members to a sorted set, or update its score if it already exists
zcard|2|readonly fast|1 1 1|RO||sorted-set|1.2.0|Get the number of members in a sorted set
zcount|4|readonly fast|1 1 1|RO access||sorted-set|2.0.0|Count the members in a sorted set with scores within the given values
zdiff|-3|readonly movablekeys|numkeys 1|RO access||sorted-set|6.2.0|Subtract multiple sorted sets
zdiffstore|-4|write denyoom movablekeys|1 1 1 numkeys 2|OW update,RO access||sorted-set|6.2.0|Subtract multiple sorted sets and store the resulting sorted set in a new key
zincrby|4|write denyoom fast|1 1 1|RW access update||sorted-set|1.2.0|Increment the score of a member in a sorted set
zinter|-3|readonly movablekeys|numkeys 1|RO access||sorted-set|6.2.0|Intersect multiple sorted sets
zintercard|-3|readonly movablekeys|numkeys 1|RO access||sorted-set|7.0.0|Intersect multiple sorted sets and return the cardinality of the result
zinterstore|-4|write denyoom movablekeys|1 1 1 numkeys 2|OW update,RO access||sorted-set|2.0.0|Intersect multiple sorted sets and store the resulting sorted set in a new key
zlexcount|4|readonly fast|1 1 1|RO access||sorted-set|2.8.9|Count the number of members in a sorted set between a given lexicographical range
zmpop|-4|write movablekeys|numkeys 1|RW access delete||sorted-set|7.0.0|Remove and return members with scores in a sorted set
zmscore|-3|readonly fast|1 1 1|RO access||sorted-set|6.2.0|Get the score associated with the given members in a sorted set
zpopmax|-2|write fast|1 1 1|RW access delete||sorted-set|5.0.0|Remove and return members with the highest scores in a sorted set
zpopmin|-2|write fast|1 1 1|RW access delete||sorted-set|5.0.0|Remove and return members with the lowest scores in a sorted set
zrandmember|-2|readonly|1 1 1|RO access|nondeterministic_output|sorted-set|6.2.0|Get one or multiple random elements from a sorted set
zrange|-4|readonly|1 1 1|RO access||sorted-set|1.2.0|Return a range of members in a sorted set
zrangebylex|-4|readonly|1 1 1|RO access||sorted-set|2.8.9|Return a range of members in a sorted set, by lexicographical range
zrangebyscore|-4|readonly|1 1 1|RO access||sorted-set|1.0.5|Return a range of members in a sorted set, by score
zrangestore|-5|write denyoom|1 2 1|OW update,RO access||sorted-set|6.2.0|Store a range of members from sorted set into another key
zrank|-3|readonly fast|1 1 1|RO access||sorted-set|2.0.0|Determine the index of a member in a sorted set
zrem|-3|write fast|1 1 1|RW delete||sorted-set|1.2.0|Remove one or more members from a sorted set
zremrangebylex|4|write|1 1 1|RW delete||sorted-set|2.8.9|Remove all members in a sorted set between the given lexicographical range
zremrangebyrank|4|write|1 1 1|RW delete||sorted-set|2.0.0|Remove all members in a sorted set within the given indexes
zremrangebyscore|4|write|1 1 1|RW delete||sorted-set|1.2.0|Remove all members in a sorted set within the given scores
zrevrange|-4|readonly|1 1 1|RO access||sorted-set|1.2.0|Return a range of members in a sorted set, by index, with scores ordered from high to low
zrevrangebylex|-4|readonly|1 1 1|RO access||sorted-set|2.8.9|Return a range of members in a sorted set, by lexicographical range, ordered from higher to lower strings.
zrevrangebyscore|-4|readonly|1 1 1|RO access||sorted-set|2.2.0|Return a range of members in a sorted set, by score, with scores ordered from high to low
zrevrank|-3|readonly fast|1 1 1|RO access||sorted-set|2.0.0|Determine the index of a member in a sorted set, with scores ordered from high to low
zscan|-3|readonly|1 1 1|RO access|nondeterministic_output|sorted-set|2.8.0|Incrementally iterate sorted sets elements and associated scores
zscore|3|readonly fast|1 1 1|RO access||sorted-set|1.2.0|Get the score associated with the given member in a sorted set
zunion|-3|readonly movablekeys|numkeys 1|RO access||sorted-set|6.2.0|Add multiple sorted sets
zunionstore|-4|write denyoom movablekeys|1 1 1 numkeys 2|OW update,RO access||sorted-set|2.0.0|Add multiple sorted sets and store the resulting sorted set in a new key
`;
