package com.example.locks;

import com.baomidou.lock.LockTemplate;
import com.baomidou.lock.executor.RedisTemplateLockExecutor;
import com.baomidou.lock.spring.boot.autoconfigure.Lock4jProperties;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;
import org.redisson.config.ConstantDelay;
import org.redisson.config.ReadMode;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.data.redis.connection.RedisConnectionFactory;
import org.springframework.data.redis.connection.RedisSentinelConfiguration;
import org.springframework.data.redis.connection.jedis.JedisClientConfiguration;
import org.springframework.data.redis.connection.jedis.JedisConnectionFactory;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.integration.redis.util.RedisLockRegistry;

@Configuration
class LockConfiguration {
    // For lock4j and Spring Integration.
    @Bean(defaultCandidate = false)
    JedisConnectionFactory lockConnections(@Value("${locks.nodes}") Set<String> nodes) {
        Duration timeout = Duration.ofSeconds(1);
        var client = JedisClientConfiguration.builder().connectTimeout(timeout).readTimeout(timeout).usePooling().build();
        return new JedisConnectionFactory(new RedisSentinelConfiguration("lease-store", nodes), client);
    }

    // lock4j. This replaces its own template, which uses the cache's connection.
    @Bean
    LockTemplate lockTemplate(@Qualifier("lockConnections") RedisConnectionFactory connections, Lock4jProperties properties) {
        var template = new LockTemplate();
        template.setProperties(properties);
        template.setExecutors(List.of(new RedisTemplateLockExecutor(new StringRedisTemplate(connections), properties)));
        return template;
    }

    // Spring Integration.
    @Bean
    RedisLockRegistry lockRegistry(@Qualifier("lockConnections") RedisConnectionFactory connections) {
        return new RedisLockRegistry(connections, "locks");
    }

    // Redisson. Inject it with @Qualifier("lockRedisson").
    @Bean(defaultCandidate = false, destroyMethod = "shutdown")
    RedissonClient lockRedisson(@Value("${locks.nodes}") Set<String> nodes) {
        var config = new Config();
        var sentinels = config.useSentinelServers().setMasterName("lease-store").setReadMode(ReadMode.MASTER)
            .setScanInterval(250).setTimeout(1000).setConnectTimeout(1000)
            .setRetryDelay(new ConstantDelay(Duration.ofMillis(250)))
            .setCheckSentinelsList(nodes.size() > 1);
        nodes.forEach(node -> sentinels.addSentinelAddress("redis://" + node));
        return Redisson.create(config);
    }
}
